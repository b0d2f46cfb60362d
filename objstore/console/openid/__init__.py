"""Login to the console with OpenID Connect, which gives the user a session of a role."""
