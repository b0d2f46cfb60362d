"""The requests that read and write versions in a Swift cluster."""
