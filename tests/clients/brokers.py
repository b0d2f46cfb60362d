"""Real message brokers on loopback, each with a login, a plain port and a TLS port."""

import os
import signal
import socket
import subprocess
from contextlib import closing, suppress
from pathlib import Path

import amqp
import confluent_kafka
import redis
from cryptography.hazmat.primitives import serialization

from tests.clients.tools import from_maven
from tests.support.certificates import make_authority
from tests.support.cluster import until
from tests.support.packages import programs
from tests.support.ports import PortBlock

USER, PASSWORD = "ann", "password-of-the-broker"
HOST = "127.0.0.1"
START_S = 600


class Broker:
    """A broker whose files are in `folder`. Subclasses provide commands(), url(), prepare() and received()."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._ports = PortBlock()
        self.port, self.tls_port = self._ports.first, self._ports.first + 1
        authority = make_authority(folder)
        self.ca_file, self.certificate = authority.ca_file, authority.issue(HOST)
        self.environ = {**os.environ, "HOME": str(folder)}
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self):
        try:
            self.start()
            self.prepare()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        self._ports.release()

    def start(self) -> None:
        log = self.folder / "output"
        for command in self.commands():
            with log.open("ab") as output:
                self._processes.append(
                    subprocess.Popen(
                        command, cwd=self.folder, env=self.environ, stdout=output, stderr=output, start_new_session=True
                    )
                )

        def is_listening():
            assert all(each.poll() is None for each in self._processes), log.read_text()[-3000:]
            with socket.socket() as plain, socket.socket() as secure:
                return not (plain.connect_ex((HOST, self.port)) or secure.connect_ex((HOST, self.tls_port)))

        until(is_listening, "the broker listens", START_S, 0.5)

    def kill(self) -> None:
        while self._processes:
            process = self._processes.pop()
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def prepare(self) -> None:
        pass

    def authority(self, is_tls: bool) -> str:
        return f"{'s' if is_tls else ''}://{USER}@{HOST}:{self.tls_port if is_tls else self.port}"


class Redis(Broker):
    """The plain URL names a stream, and the TLS one a list."""

    def commands(self):
        (self.folder / "redis.conf").write_text(
            f"bind {HOST}\nport {self.port}\ntls-port {self.tls_port}\ntls-auth-clients no\n"
            f"tls-cert-file {self.certificate}\ntls-key-file {self.certificate}\nappendonly yes\nappendfsync always\n"
            f"user default off\nuser {USER} on >{PASSWORD} ~* +@all\n"
        )
        return [[programs({"redis-server": "redis-server"})["redis-server"], self.folder / "redis.conf"]]

    def url(self, is_tls):
        return f"redis{self.authority(is_tls)}/2?{'list=list' if is_tls else 'stream=stream'}"

    def received(self):
        with redis.Redis(HOST, self.port, 2, username=USER, password=PASSWORD) as client:
            return [fields[b"event"] for _, fields in client.xrange("stream")] + client.lrange("list", 0, -1)


class RabbitMq(Broker):
    def commands(self):
        found = programs({"rabbitmq-server": "rabbitmq-server", "epmd": "erlang-base"})
        (self.folder / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = {HOST}:{self.port}\nlisteners.ssl.1 = {HOST}:{self.tls_port}\n"
            f"ssl_options.certfile = {self.certificate}\nssl_options.keyfile = {self.certificate}\n"
            f"default_user = {USER}\ndefault_pass = {PASSWORD}\ndistribution.listener.interface = {HOST}\n"
        )
        self.environ |= {
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_EPMD_PORT": str(self.port + 2),
            "RABBITMQ_DIST_PORT": str(self.port + 3),
            "RABBITMQ_NODENAME": "test@localhost",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none",
            "RABBITMQ_CONFIG_FILE": str(self.folder / "rabbitmq.conf"),
            **{
                f"RABBITMQ_{name}": str(self.folder / name)
                for name in ("MNESIA_BASE", "LOG_BASE", "ENABLED_PLUGINS_FILE")
            },
        }
        # The command in PATH is a wrapper for the system's own broker, with its user and directories.
        return [[found["epmd"]], ["/usr/lib/rabbitmq/bin/rabbitmq-server"]]

    def url(self, is_tls):
        return f"amqp{self.authority(is_tls)}/?routing_key=events"

    def prepare(self):
        with amqp.Connection(f"{HOST}:{self.port}", USER, PASSWORD) as connection:
            connection.channel().queue_declare("events", durable=True, auto_delete=False)

    def received(self):
        with amqp.Connection(f"{HOST}:{self.port}", USER, PASSWORD) as connection:
            channel = connection.channel()  # The messages are not acknowledged, so they return to the queue.
            return [message.body for message in iter(lambda: channel.basic_get("events"), None)]


class Kafka(Broker):
    def commands(self):
        java, class_path = from_maven("kafka")
        java_command = [java, "-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path]
        properties = self.folder / "server.properties"
        if not properties.exists():
            properties.write_text(self._properties())
            formatting = ["kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c", properties]
            subprocess.run([*java_command, *formatting], check=True, capture_output=True, timeout=START_S)
        return [[*java_command, "kafka.Kafka", properties]]

    def _properties(self):
        pem, keystore = Path(self.certificate).read_bytes(), self.folder / "keystore.pem"
        key = serialization.load_pem_private_key(pem, None).private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        keystore.write_bytes(key + pem[: pem.rindex(b"-----BEGIN")])
        ports = {"SASL_PLAINTEXT": self.port, "SASL_SSL": self.tls_port, "PLAINTEXT": self.port + 2}
        listeners = ",".join(f"{name}://{HOST}:{port}" for name, port in ports.items())
        login = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{PASSWORD}";'
        return f"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@{HOST}:{self.port + 3}
            controller.listener.names=CONTROLLER
            listeners={listeners},CONTROLLER://{HOST}:{self.port + 3}
            advertised.listeners={listeners}
            listener.security.protocol.map={",".join(f"{name}:{name}" for name in ports)},CONTROLLER:PLAINTEXT
            sasl.enabled.mechanisms=PLAIN
            listener.name.sasl_plaintext.plain.sasl.jaas.config={login}
            listener.name.sasl_ssl.plain.sasl.jaas.config={login}
            ssl.keystore.type=PEM
            ssl.keystore.location={keystore}
            log.dirs={self.folder / "data"}
            log.cleaner.enable=false
            offsets.topic.replication.factor=1
            offsets.topic.num.partitions=1
        """

    def url(self, is_tls):
        return f"kafka{self.authority(is_tls)}/events"

    def received(self):
        settings = {"bootstrap.servers": f"{HOST}:{self.port + 2}", "group.id": "test", "enable.auto.commit": False}
        with closing(confluent_kafka.Consumer(settings | {"enable.partition.eof": True})) as consumer:
            consumer.assign([confluent_kafka.TopicPartition("events", 0, confluent_kafka.OFFSET_BEGINNING)])
            found = []
            while (message := consumer.poll(30)) is not None and not message.error():
                found.append(message.value())
            return found
