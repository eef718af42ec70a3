"""Reliable transfer of snapshots and of messages that are larger than a datagram.

Small messages bypass this package and are sent best effort, because Raft retries them itself. Larger content is
split into numbered chunks, one per datagram, and lost chunks are retransmitted. Transfers are independent of each
other, so they can complete out of order. There are two kinds:

    batch (one message, up to 1 MiB)         snapshot (up to 256 MiB)
    OPEN + CHUNK  -->                        OPEN with size and SHA-256  -->
    CHUNK ...     -->                        <--  ACCEPT with the chunks already held
                  <--  ACK ...               CHUNK ...  -->
                                             <--  ACK ...

Batches. The sender starts at once, and attaches OPEN to each chunk until the first ACK arrives. The receiver
reassembles the message in memory.

Snapshots. The sender waits for ACCEPT before it sends any chunks. The receiver writes the chunks straight to a
*sink*, usually a file, and verifies the digest before it acknowledges the last chunk. If the transfer is
interrupted, the receiver keeps the chunks for two minutes. A new transfer of the same snapshot then continues from
there, even if it comes from another peer.

Acknowledgments. An ACK holds the number of the first missing chunk, and a bitmap of the later chunks that have
arrived. The receiver sends an ACK after every 8 chunks, or every 4 while chunks are missing. It never delays an
ACK by more than 5 ms.

Loss recovery. As in RACK-TLP (RFC 8985), a chunk counts as lost once a chunk that was sent sufficiently later has
been acknowledged. If ACKs stop altogether, the retransmission timeout (RTO) expires. The sender then resends two
chunks as probes and doubles the timeout. After three timeouts in a row, all chunks in flight count as lost.

Congestion control. All transfers to one peer share a delay-based congestion window and a pacer. These keep router
queues short, so that heartbeats and game traffic are not delayed. Batches take priority over snapshots.

Failure. Either side can abort a transfer with END. Each side also gives up if the other does not respond for 2 s
(batch) or 15 s (snapshot). Delivery is therefore not guaranteed. Raft sends the content again if it is still
needed, but never while the sender still holds it.

protocol.py      size limits, timeouts, and the interfaces for reading and writing snapshots
sender.py        the sending side; congestion.py has the RTT estimator, the congestion window and the pacer
receiver.py      the receiving side; incoming.py has the reassembly state
"""
