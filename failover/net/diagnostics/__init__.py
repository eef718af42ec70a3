"""Packet capture and network fault injection. Both are off by default.

tapped_transport.py    passes a copy of every datagram to a listener
capture.py             writes capture files and key logs; pcap.py and keylog.py define their formats
faulty_transport.py    drops and delays datagrams on purpose; faulty_link.py decides which ones
"""
