"""Authentication and authorization filters: tempauth, ldapauth, authtoken and keystoneauth, and the rules they
share.
"""
