"""Container updates that are not delivered yet: async pendings, and the intent markers that recover lost ones."""
