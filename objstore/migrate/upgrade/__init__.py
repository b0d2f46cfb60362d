"""The upgrade, which brings a store of any earlier release or of Swift to the present format.

    machine      the files and the drives of one machine
    old_settings the lines of swift.conf that only earlier releases have
    survey       what the drives hold, and how long its conversion takes
    checks       the reasons to refuse before the first change
    members      the consent of a cluster's members
    local        the steps of each machine: settings, tuning and drives
    buckets      the steps of the cluster: rows, versions and uploads
    procedure    the order of all these
    closed       the processes of a store that is closed for its upgrade
    background   the work that continues while the store serves

Every step can be repeated, so an interrupted upgrade is resumed. doc/decisions/0091-upgrade.md has the reasons.
"""
