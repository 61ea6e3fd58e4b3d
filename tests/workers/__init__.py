"""The packages for Python and Node.js."""
