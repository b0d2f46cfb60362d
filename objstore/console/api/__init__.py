"""The handlers of the console's administration API, one module for each resource. The routes are in console/app.py."""
