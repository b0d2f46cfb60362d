"""The handlers of client requests for accounts, containers and objects, and of /info and CORS."""
