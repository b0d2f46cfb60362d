"""Process management: the supervisor and its workers, forking, priorities, pid files and the process table."""
