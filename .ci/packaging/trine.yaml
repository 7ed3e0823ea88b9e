# The settings of this member: the flags of `trine serve --help`, without their dashes.
# After a change: systemctl restart trine
# The service can write to /var/lib/trine and /var/backups/trine. Allow other directories with
# ReadWritePaths= in `systemctl edit trine`.

data-dir: /var/lib/trine

# Metrics, health and the status page, without authentication.
listen-metrics-urls: http://127.0.0.1:2381

# No resource of Kubernetes may fill more than this share of the quota: see trine quota --help.
quota-each-resource: 40%
# Compact before old versions fill the quota, and end the alarm NOSPACE once there is room.
quota-auto-compaction: true
quota-auto-disarm: true

# Every six hours (UTC), kept for a week. Mount a shared disk there, or use s3://BUCKET/PREFIX.
backup-schedule: "0 */6 * * *"
backup-dir: /var/backups/trine
backup-retention: 28
# All changes between them, for a restore to any second: trine restore --at 14:03
backup-changes: 10s
