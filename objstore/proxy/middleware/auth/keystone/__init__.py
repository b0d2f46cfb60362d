"""The Keystone filters: authtoken validates tokens with the identity service, and keystoneauth authorizes by role."""
