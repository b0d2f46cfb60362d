"""objstore iam: the users, groups, roles, policies and OpenID Connect providers of an account."""
