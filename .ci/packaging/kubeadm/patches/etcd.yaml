# With --patches, kubeadm writes its static pod for Trine. Flags, certificates and probes stay its own.
spec:
  containers:
    - name: etcd
      image: localhost/trine:0.3.0
      imagePullPolicy: IfNotPresent
      env:
        # For the commands of kubectl exec.
        - {name: ETCD_DATA_DIR, value: /var/lib/etcd}
        - {name: TRINE_UNDER_KUBEADM, value: "true"}
        - {name: TRINE_BACKUP_SCHEDULE, value: "0 */6 * * *"}
        - {name: TRINE_BACKUP_DIR, value: /var/backups/trine}
        - {name: TRINE_BACKUP_CHANGES, value: 10s}
        - {name: TRINE_QUOTA_EACH_RESOURCE, value: "40%"}
        - {name: TRINE_QUOTA_AUTO_COMPACTION, value: "true"}
        - {name: TRINE_QUOTA_AUTO_DISARM, value: "true"}
      resources:
        requests: {memory: 512Mi}
      securityContext:
        # kubeadm's keys and data directory belong to root.
        runAsUser: 0
        runAsGroup: 0
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        # The CIS benchmark gives the data directory to the user etcd.
        capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
      volumeMounts:
        - {name: backups, mountPath: /var/backups/trine}
        - {name: control, mountPath: /run/trine}
  volumes:
    - name: backups
      hostPath: {path: /var/backups/trine, type: DirectoryOrCreate}
    - name: control
      hostPath: {path: /run/trine, type: DirectoryOrCreate}
