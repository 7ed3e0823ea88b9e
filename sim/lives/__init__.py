"""Lives of a cluster: what operators do over years, played with Trine's own command line."""
