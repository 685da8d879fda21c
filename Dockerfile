FROM rust:1.100-trixie AS build
WORKDIR /src
COPY . .
RUN cargo install --locked --path crates/cli --root /out && strip /out/bin/tanda
RUN packaging/licenses.sh >/out/THIRD-PARTY-LICENSES

FROM debian:trixie-slim
# As in RabbitMQ's image, the mode 1777 lets the container run under any user.
RUN useradd --uid 10001 --user-group --no-create-home --home-dir /var/lib/tanda tanda \
    && install -d -o tanda -g tanda -m 1777 /var/lib/tanda
# A new volume at RabbitMQ's paths gets this mode. They are no volumes of the image, so that the
# broker can tell whether the user has mounted one.
RUN install -d -o tanda -g tanda -m 1777 /var/lib/rabbitmq /var/lib/rabbitmq/mnesia
RUN for name in rabbitmq-diagnostics rabbitmq-server rabbitmqctl; do \
    ln -s tanda /usr/local/bin/$name; done
COPY --from=build /out/bin/tanda /usr/local/bin/tanda
COPY --from=build /out/THIRD-PARTY-LICENSES /usr/share/doc/tanda/
# The CAs that verify an identity provider.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/tanda/
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
# IPv6 and IPv4, or only IPv4 if the kernel has no IPv6.
ENV TANDA_BIND=::
# The broker then finds its data directory and RabbitMQ's configuration files.
ENV TANDA_IMAGE=true
VOLUME /var/lib/tanda
# Fila, AMQP, FireMQ, Amaquet, HTTP.
EXPOSE 5555 5672 5673 7272 15672
# The start period covers the recovery of a large log. The first successful check ends it.
HEALTHCHECK --interval=5s --timeout=5s --start-period=30m CMD ["tanda", "health", "--probe"]
# Without a shell in between, the broker receives SIGTERM and stops cleanly.
ENTRYPOINT ["tanda"]
CMD ["serve"]
