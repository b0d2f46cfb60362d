"""The targets of events as a part of a cluster's configuration. jobs/notify/ delivers to them."""
