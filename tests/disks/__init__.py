"""Full disks, lost files and power losses."""
