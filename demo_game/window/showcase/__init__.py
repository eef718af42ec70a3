"""The graphical failover demonstration: a window with live measurements, next to the players' windows."""
