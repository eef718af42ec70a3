"""The windowed showcase: an overview window with live measurements, next to the players' windows."""
