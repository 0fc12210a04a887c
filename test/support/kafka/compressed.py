"""Starts librdkafka's mock broker, and sends it one batch of the topic `orders` with each kind of compression."""
import sys

from confluent_kafka import Producer

owner = Producer({"test.mock.num.brokers": 1, "log_level": 0})
broker = next(iter(owner.list_topics("orders", timeout=30).brokers.values()))
address = f"{broker.host}:{broker.port}"
for codec in sys.argv[1:]:
    client = Producer({"bootstrap.servers": address, "compression.type": codec})
    client.produce("orders", key=codec, value=codec * 50_000, partition=0, timestamp=7)
    client.flush(30)
print(address, flush=True)
sys.stdin.read()
