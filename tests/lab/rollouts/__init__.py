"""Rolls hosts that really upgrade and reboot, while writers and a webhook watch."""
