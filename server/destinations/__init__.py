"""Where backups and the archive are kept: directories, buckets, file names, and who may write."""
