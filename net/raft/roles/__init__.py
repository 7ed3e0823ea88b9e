"""The rules of Raft for each role: leader, follower, voter and candidate; changes of role."""
