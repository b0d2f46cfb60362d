"""The framework for background daemons: the contract of a pass, the runner that schedules passes, and their reports."""
