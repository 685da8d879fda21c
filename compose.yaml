services:
  tanda:
    build: .
    environment:
      RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-admin}
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:?set it to the administrator's password}
      RABBITMQ_DEFAULT_VHOST: ${RABBITMQ_DEFAULT_VHOST:-/}
    # Remove "127.0.0.1:" to accept clients from other machines.
    ports:
      - "127.0.0.1:5555:5555" # Fila
      - "127.0.0.1:5672:5672" # AMQP
      - "127.0.0.1:5673:5673" # FireMQ
      - "127.0.0.1:7272:7272" # Amaquet
      - "127.0.0.1:15672:15672" # HTTP
    volumes:
      - data:/var/lib/tanda
    restart: unless-stopped
    stop_grace_period: 30s
    read_only: true
    cap_drop: [ALL]

volumes:
  data:
