"""Opens a member: creates a cluster, joins one with a ticket, resumes from storage, or rejoins after a fork."""
