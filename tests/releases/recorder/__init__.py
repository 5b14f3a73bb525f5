"""The parts of record.py, one for each file of a record."""
