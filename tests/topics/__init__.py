"""Topics: their retention, their plans and their deletion."""
