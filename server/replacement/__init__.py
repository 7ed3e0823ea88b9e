"""Whether a member can take another server's place: quota, memory, addresses, certificates."""
