"""One module for each service. The lab finds them by their file names."""
