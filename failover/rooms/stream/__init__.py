"""Carries streamed states from the host to the other computers, unreliably and as opaque bytes.

messages.py    the fragments of a state, and the reports that answer them
bases.py       the recent states to which a delta can refer
sender.py      the host's side: chooses the recipients and the base of each state
flow.py        decides on the host whether one recipient's link has room for a state
receiver.py    a player's side: reassembles the states, and sends the reports
bandwidth.py   estimates on the player's side how much the link can carry
"""
