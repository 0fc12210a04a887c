import { randomInt, randomUUID } from 'node:crypto';

/** The approximate average size of an event. */
export const EVENT_BYTES = 260;

/** An event of a shop. */
export function createEvent(index: number): Buffer {
  const createItem = () => ({
    sku: `sku-${randomInt(800)}`,
    quantity: randomInt(1, 4),
    cents: randomInt(9_000),
  });
  const event = {
    id: randomUUID(),
    type: ['order.created', 'order.paid', 'order.shipped'][randomInt(3)],
    at: new Date(Date.UTC(2026, 0) + 137 * index).toISOString(),
    customer: `customer-${randomInt(5_000)}`,
    currency: 'EUR',
    items: Array.from({ length: randomInt(1, 5) }, createItem),
  };
  return Buffer.from(JSON.stringify(event));
}
