"""A newcomer who begins with the previous release."""
