"""Discovery on the local network: short codes, lists of open games, and members whose addresses have changed.

short_code_text.py      generates and parses short codes
short_code_exchange.py  the PAKE protocol that exchanges a code for a ticket: datagrams and cryptography
short_code_server.py    the side of the member that issued a code
short_code_client.py    the side of the joiner that typed a code
short_code_list.py      lists the open games on the LAN
lan_sockets.py          the sockets for the server, the client and the list
announcements.py        lets members find each other's new addresses; mdns.py publishes the announcements
"""
