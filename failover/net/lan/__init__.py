"""Discovery on the LAN: joining by short code, listing open games, and finding members' new addresses.

A short code is an eight-character code that a joining player types instead of pasting a ticket.

short_code_text.py      generates and parses short codes
short_code_exchange.py  the datagrams and cryptography of the protocol that exchanges a code for a ticket
short_code_server.py    the server, which runs on the member that serves a code
short_code_client.py    the client, which runs on the computer of the player who typed the code
short_code_list.py      lists the open games on the LAN
lan_sockets.py          the sockets that the three modules above use
announcements.py        lets members find each other's new addresses; mdns.py publishes the announcements
"""
