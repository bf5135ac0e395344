"""The parts of ../rolling_upgrade.py."""
