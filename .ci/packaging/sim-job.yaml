# A batch of the simulator on many machines: docs/SIMULATOR.md#many-machines
# For another number of shards, change `completions`, `parallelism` and `--shard`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: trine-sim
  labels: {step: run}
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 5Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: trine-sim
  labels: {step: run}
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  backoffLimitPerIndex: 3
  podReplacementPolicy: Failed  # Two pods must not write one file.
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget}]
      - action: FailIndex  # The shard has a result, and would only repeat it.
        onExitCodes: {operator: In, values: [1, 2, 3]}
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: shard
          image: localhost/trine:0.3.0
          args:
            - sim
            - run
            - --seeds=50000
            - --shard=$(JOB_COMPLETION_INDEX)/16
            - --resume=/results/$(JOB_COMPLETION_INDEX).batch
            - --out=/results/failures
            - --jobs=1  # The default counts the node's cores, not the pod's request.
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: results, mountPath: /results}]
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: trine-sim}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: trine-sim-merge
  labels: {step: merge}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: merge
          image: localhost/trine:0.3.0
          command: [sh, -c, trine sim merge /results/*.batch --html=/results/batch.html]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: results, mountPath: /results}]
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: trine-sim}
