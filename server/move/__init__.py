"""`trine move`: follows a running server, fences it, and makes its data that of a member."""
