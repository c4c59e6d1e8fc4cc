CREATE TABLE customers (id bigint PRIMARY KEY, name text NOT NULL, country text NOT NULL);
ALTER TABLE customers REPLICA IDENTITY FULL;
CREATE TABLE orders (id bigint PRIMARY KEY, customer_id bigint NOT NULL REFERENCES customers, cents bigint NOT NULL);
CREATE TABLE invoices (order_id bigint PRIMARY KEY, name text NOT NULL, country text NOT NULL, cents bigint NOT NULL);

INSERT INTO customers SELECT n, 'Customer ' || n, (ARRAY['DE', 'JP', 'US'])[n % 3 + 1] FROM generate_series(1, 2000) n;
INSERT INTO orders SELECT n, 2001 - n, 100 * n FROM generate_series(1, 2000) n;
