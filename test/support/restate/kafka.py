"""A Kafka broker (librdkafka's mock cluster) and its clients. The topic is `orders`."""
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

verb, *rest = sys.argv[1:]
if verb == "broker":
    client = Producer({"test.mock.num.brokers": 1, "log_level": 0})
    broker = next(iter(client.list_topics("orders", timeout=30).brokers.values()))
    print(f"{broker.host}:{broker.port}", flush=True)
    sys.stdin.read()
elif verb == "send":
    broker, partition, *items = rest
    client = Producer({"bootstrap.servers": broker})
    for item in items:
        client.produce("orders", key=item[0], value=f'"{item}"', partition=int(partition))
    sys.exit(client.flush(30))
elif verb == "reset":
    broker, group, file = rest
    client = Consumer(
        {"bootstrap.servers": broker, "group.id": group, "enable.auto.commit": False, "session.timeout.ms": 6000}
    )
    # The mock accepts a commit only from a member of the group.
    client.subscribe(["orders"])
    deadline = time.time() + 60
    while not client.assignment() and time.time() < deadline:
        client.poll(0.2)
    rows = [line.split(",") for line in open(file)]
    client.commit(offsets=[TopicPartition(t, int(p), int(o)) for t, p, o in rows], asynchronous=False)
    client.close()
