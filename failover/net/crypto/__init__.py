"""Handshakes and encryption. Start with the overview in handshake.py.

noise.py               the Noise IKpsk2 key exchange
handshake.py           the INITIATION and RESPONSE datagrams that carry the key exchange
handshake_replay.py    replay protection for initiations
handshake_limits.py    rate limits for initiations
cookies.py             address validation under load, against denial of service
channel.py             encrypts and decrypts DATA datagrams; replay_window.py rejects duplicates
copy_detection.py      detects that a member's storage is a copy or an old backup
"""
