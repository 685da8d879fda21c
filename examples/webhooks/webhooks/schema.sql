CREATE TABLE IF NOT EXISTS tenants (
    name text PRIMARY KEY,
    url text NOT NULL
);

CREATE TABLE IF NOT EXISTS webhooks (
    id uuid PRIMARY KEY,
    tenant text NOT NULL REFERENCES tenants,
    body bytea NOT NULL,
    status text NOT NULL DEFAULT 'pending' CHECK (status IN ('pending', 'delivered', 'failed')),
    requests integer NOT NULL DEFAULT 0,
    last_error text,
    created_at timestamptz NOT NULL DEFAULT now(),
    finished_at timestamptz
);
CREATE INDEX IF NOT EXISTS webhooks_finished ON webhooks (tenant, finished_at);

CREATE TABLE IF NOT EXISTS reports (
    tenant text REFERENCES tenants,
    until timestamptz,
    delivered integer NOT NULL,
    failed integer NOT NULL,
    PRIMARY KEY (tenant, until)
);

CREATE TABLE IF NOT EXISTS outbox (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    queue text NOT NULL,
    tenant text,
    headers jsonb NOT NULL,
    payload bytea NOT NULL,
    send_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX IF NOT EXISTS outbox_send_at ON outbox (send_at);
