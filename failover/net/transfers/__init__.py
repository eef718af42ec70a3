"""Reliable transfer of snapshots and of messages that are larger than a datagram.

Small messages bypass this package and are sent best effort, because Raft retries them itself. Larger content is
split into numbered chunks, one per datagram, and lost chunks are retransmitted. Transfers are independent of each
other, so they can complete out of order. There are two kinds:

    batch (one message, up to 1 MiB)         snapshot (up to 256 MiB)
    OPEN + CHUNK  -->                        OPEN with size and SHA-256  -->
    CHUNK ...     -->                        <--  ACCEPT with the chunks already held
                  <--  ACK ...               CHUNK ...  -->
                                             <--  ACK ...

A batch needs no setup round trip: OPEN accompanies each chunk until the first ACK arrives. The receiver
reassembles it in memory. A snapshot waits for ACCEPT and is written straight to a sink, usually a file. Its last
chunk is acknowledged only after the digest has been verified. An interrupted snapshot is kept for two minutes, so
that a new transfer with the same digest can resume it, even from another peer.

Acknowledgments. An ACK is cumulative and selective: it covers all chunks below a number, plus a bitmap of later
ones. The receiver sends one for every 8 chunks (4 if there are gaps), or after a delay of 5 ms.

Loss recovery. As in RACK-TLP (RFC 8985), a chunk is lost once a chunk that was sent sufficiently later has been
acknowledged. If ACKs stop altogether, the retransmission timeout (RTO) resends two chunks as probes, with
exponential backoff. After three timeouts in a row, everything in flight is considered lost.

Congestion control. All transfers to one peer share a delay-based congestion window and a pacer, which keep router
queues short for heartbeats and game traffic. Batches take priority over snapshots.

Failure. Either side can abort a transfer with END, and both give up after 2 s of silence for a batch or 15 s for a
snapshot. Delivery is therefore not guaranteed, and Raft sends the content again if it is still needed.

protocol.py      size limits, timeouts, and the interfaces for reading and writing snapshots
sender.py        the sending side; congestion.py has the RTT estimator, the congestion window and the pacer
receiver.py      the receiving side; incoming.py has the reassembly state
"""
