"""Lives of a cluster on real processes: the simulator's plans, with upgrades and etcdutl."""
