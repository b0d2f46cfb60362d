"""The ldapauth filter, with which the users of an LDAP directory log in like tempauth users."""
