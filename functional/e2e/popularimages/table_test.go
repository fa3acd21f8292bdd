package popularimages

import (
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// standIn is an image, how its documentation runs it, and what is then expected.
// In flags and scripts $name is the container's name, $port a port of the
// machine's own address 127.0.0.1.
type standIn struct {
	Recipe
	variant string // added to its name, of one more row for an image
	files   string // script that makes what the machine must have, below /srv/$name
	flags   string // docker run's
	command string // what follows the image
	ask     string // script that asks the program, until the answer holds what follows
	answer  string
	says    string // in its log when it has answered
	keep    string // script that leaves a word with it
	kept    string // script that prints this word after a restart: "kept"
	bye     string // what it says when it ends by its own signal
	exit    int    // its exit code then
}

func set(names ...string) map[string]struct{} {
	s := map[string]struct{}{}
	for _, n := range names {
		s[n] = struct{}{}
	}
	return s
}

// noHandler is the exit code of a program in Go that leaves TERM to its runtime.
const noHandler = 2

// deaf is the exit code of a program that leaves TERM to the kernel, which never
// ends a container's first process by it. It is killed, as by docker, but at once.
const deaf = 137

const page = "busybox wget -qO- http://127.0.0.1:$port/"

// capable is a server that becomes a user, and then begins with something for which
// it has the capability by its file alone; without that it ends.
func capable(name, capability, begin string) Recipe {
	return Recipe{
		Name: name,
		Steps: strings.NewReplacer("NAME", name, "CAPABILITY", capability, "BEGIN", begin).Replace(`packages gosu libcap2-bin
				cp /usr/bin/perl /usr/local/bin/NAME
				setcap CAPABILITY=+ep /usr/local/bin/NAME
				useradd NAME
				cat >/srv/server <<'END'
use IO::Socket::INET;
$| = 1;
BEGIN
my $server = IO::Socket::INET->new(LocalPort => 8200, Listen => 5, ReuseAddr => 1) or die "listen: $!\n";
$SIG{TERM} = sub { print "NAME ends\n"; exit 0 };
print "NAME started\n";
while (1) { my $client = $server->accept or next; print $client "NAME answers\n"; close $client }
END
				entry NAME /data`),
		Config: v1.Config{
			Entrypoint: []string{"/entry.sh"}, Cmd: []string{name, "-MPOSIX", "/srv/server"},
			Volumes: set("/data"), ExposedPorts: set("8200/tcp"),
		},
	}
}

var postgres = Recipe{
	Name: "postgres",
	Steps: `packages gosu locales postgresql-common
				echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf
				packages postgresql
				localedef -i en_US -f UTF-8 en_US.UTF-8
				ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/
				entry postgres /var/lib/postgresql/data '[ -s PG_VERSION ] || initdb --username=postgres --auth=trust'`,
	Config: v1.Config{
		Env:        []string{"LANG=en_US.utf8", "PGDATA=/var/lib/postgresql/data"},
		Entrypoint: []string{"/entry.sh"}, Cmd: []string{"postgres"},
		Volumes: set("/var/lib/postgresql/data"), ExposedPorts: set("5432/tcp"), StopSignal: "SIGINT",
	},
}

var standIns = []standIn{
	{
		Recipe: Recipe{
			Name: "nginx",
			Steps: `packages nginx-light
				sed -i 's,error_log .*,error_log /var/log/nginx/error.log notice;,' /etc/nginx/nginx.conf
				ln -sf /dev/stdout /var/log/nginx/access.log
				ln -sf /dev/stderr /var/log/nginx/error.log`,
			Config: v1.Config{Cmd: []string{"nginx", "-g", "daemon off;"}, ExposedPorts: set("80/tcp"), StopSignal: "SIGQUIT"},
		},
		flags: "-p 127.0.0.1:$port:80",
		ask:   page, answer: "Welcome to nginx", says: `"GET / HTTP/1.1" 200`, bye: "(SIGQUIT) received",
	},
	{
		Recipe: Recipe{
			Name: "httpd",
			Steps: `packages apache2
				echo "It works" >/var/www/html/index.html
				{
					for m in mpm_event authz_core dir; do echo "LoadModule ${m}_module /usr/lib/apache2/modules/mod_$m.so"; done
					printf '%s\n' 'Listen 80' 'ServerName localhost' 'User www-data' 'Group www-data' 'PidFile /run/httpd.pid' 'DocumentRoot /var/www/html' \
						'DirectoryIndex index.html' 'LogFormat "%h %l %u %t \"%r\" %>s %b" common' 'ErrorLog /proc/self/fd/2' 'CustomLog /proc/self/fd/1 common'
				} >/etc/httpd.conf`,
			Config: v1.Config{Cmd: []string{"apache2", "-DFOREGROUND", "-f", "/etc/httpd.conf"}, ExposedPorts: set("80/tcp"), StopSignal: "SIGWINCH"},
		},
		flags: "-p 127.0.0.1:$port:80",
		ask:   page, answer: "It works", says: `"GET / HTTP/1.1" 200`, bye: "caught SIGWINCH",
	},
	{
		Recipe: Recipe{
			Name: "php-fpm",
			Steps: `packages php-fpm libfcgi-bin
				ln -s /usr/sbin/php-fpm[0-9]* /usr/local/sbin/php-fpm
				mkdir -p /var/www/html
				echo '<?php echo "6 by 7 is ", 6 * 7;' >/var/www/html/index.php
				printf '%s\n' '[global]' 'error_log = /proc/self/fd/2' 'daemonize = no' '[www]' 'user = www-data' 'group = www-data' 'listen = 9000' \
					'pm = static' 'pm.max_children = 2' 'access.log = /proc/self/fd/2' 'clear_env = no' 'catch_workers_output = yes' >/etc/php-fpm.conf`,
			Config: v1.Config{Cmd: []string{"php-fpm", "-y", "/etc/php-fpm.conf"}, WorkingDir: "/var/www/html", ExposedPorts: set("9000/tcp"), StopSignal: "SIGQUIT"},
		},
		ask: "nsrun exec -e REQUEST_METHOD=GET -e SCRIPT_NAME=/index.php -e SCRIPT_FILENAME=/var/www/html/index.php " +
			"$name cgi-fcgi -bind -connect 127.0.0.1:9000",
		answer: "6 by 7 is 42", says: `"GET /index.php" 200`, bye: "Finishing",
	},
	{
		Recipe: Recipe{
			Name: "wordpress", // and all else on php:apache
			Steps: `packages apache2
				packages libapache2-mod-php
				cd /var/log/apache2
				ln -sf /dev/stdout access.log
				ln -sf /dev/stdout other_vhosts_access.log
				ln -sf /dev/stderr error.log
				rm /var/www/html/index.html
				mkdir -p /usr/src/wordpress
				cat >/usr/src/wordpress/index.php <<'END'
<?php if (isset($_GET["keep"])) file_put_contents("word.txt", $_GET["keep"]);
echo "Hello from PHP ", file_exists("word.txt") ? file_get_contents("word.txt") : "";
END
				chown -R www-data: /usr/src/wordpress /var/www/html
				printf '%s\n' '#!/bin/sh' '[ -e index.php ] || cp -a /usr/src/wordpress/. .' '. /etc/apache2/envvars' 'exec "$@"' >/entry.sh
				chmod 755 /entry.sh`,
			Config: v1.Config{
				Entrypoint: []string{"/entry.sh"}, Cmd: []string{"apache2", "-DFOREGROUND"},
				WorkingDir: "/var/www/html", Volumes: set("/var/www/html"), ExposedPorts: set("80/tcp"), StopSignal: "SIGWINCH",
			},
		},
		flags: "-p 127.0.0.1:$port:80 -v $name:/var/www/html",
		ask:   page, answer: "Hello from PHP", says: `"GET / HTTP/1.1" 200`, bye: "caught SIGWINCH",
		keep: page + "?keep=kept", kept: page,
	},
	{
		Recipe: Recipe{
			Name:  "redis",
			Steps: `packages gosu redis-server; entry redis /data`,
			Config: v1.Config{
				Entrypoint: []string{"/entry.sh"}, Cmd: []string{"redis-server"},
				WorkingDir: "/data", Volumes: set("/data"), ExposedPorts: set("6379/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:6379 -v $name:/data", command: "redis-server --appendonly yes --protected-mode no",
		ask: `printf 'PING\r\nQUIT\r\n' | busybox nc -w 5 127.0.0.1 $port`, answer: "+PONG", says: "Ready to accept connections", bye: "Received SIGTERM",
		keep: "nsrun exec $name redis-cli set word kept", kept: "nsrun exec $name redis-cli get word",
	},
	{
		Recipe: postgres,
		flags:  "--shm-size=128m -e POSTGRES_PASSWORD=secret -v $name:/var/lib/postgresql/data",
		ask:    "nsrun exec $name psql -U postgres -tc 'select 6*7'", answer: "42",
		says: "database system is ready to accept connections", bye: "received fast shutdown request",
		keep: `nsrun exec $name psql -U postgres -c "create table words as select 'kept' as word"`, kept: "nsrun exec $name psql -U postgres -tc 'select word from words'",
	}, {
		Recipe: postgres, variant: "-overlay", // its data is where ids can't be mapped: /opt of a lab's machine
		files: "mkdir -p /opt/$name",
		flags: "--shm-size=128m -v /opt/$name:/var/lib/postgresql/data",
		ask:   "nsrun exec $name psql -U postgres -tc 'select 6*7'", answer: "42",
		says: "database system is ready to accept connections", bye: "received fast shutdown request",
		keep: `nsrun exec $name psql -U postgres -c "create table words as select 'kept' as word"`,
		kept: "test $(stat -c %u /opt/$name/PG_VERSION) = $(nsrun exec $name id -u postgres) && nsrun exec $name psql -U postgres -tc 'select word from words'",
	},

	{
		Recipe: Recipe{
			Name: "mariadb",
			Steps: `packages gosu mariadb-server
				rm -rf /var/lib/mysql/*
				sed -i '/^bind-address/d' /etc/mysql/mariadb.conf.d/50-server.cnf
				mkdir -p /run/mysqld
				chmod 1777 /run/mysqld
				entry mysql /var/lib/mysql '[ -d mysql ] || mariadb-install-db --auth-root-authentication-method=normal'`,
			Config: v1.Config{
				Entrypoint: []string{"/entry.sh"}, Cmd: []string{"mariadbd"},
				Volumes: set("/var/lib/mysql"), ExposedPorts: set("3306/tcp"),
			},
		},
		flags: "-e MARIADB_ROOT_PASSWORD=secret -v $name:/var/lib/mysql",
		ask:   "nsrun exec $name mariadb -e 'select 6*7'", answer: "42", says: "ready for connections", bye: "Shutdown complete",
		keep: `nsrun exec $name mariadb -e "create database d; create table d.words select 'kept' word"`, kept: "nsrun exec $name mariadb -e 'select word from d.words'",
	},
	{
		Recipe: Recipe{
			Name:   "memcached",
			Steps:  `packages memcached`,
			Config: v1.Config{User: "memcache", Cmd: []string{"memcached"}, ExposedPorts: set("11211/tcp")},
		},
		flags: "-p 127.0.0.1:$port:11211", command: "memcached -m 64 -vv",
		ask: `printf 'version\r\nquit\r\n' | busybox nc -w 5 127.0.0.1 $port`, answer: "VERSION", says: "server listening",
	},
	{
		Recipe: Recipe{
			Name:  "rabbitmq",
			Steps: `packages gosu rabbitmq-server; entry rabbitmq /var/lib/rabbitmq`,
			Config: v1.Config{
				Env:        []string{"HOME=/var/lib/rabbitmq", "RABBITMQ_LOGS=-", "RUNNING_UNDER_SYSTEMD=true"},
				Entrypoint: []string{"/entry.sh"}, Cmd: []string{"/usr/lib/rabbitmq/bin/rabbitmq-server"},
				Volumes: set("/var/lib/rabbitmq"), ExposedPorts: set("5672/tcp"),
			},
		},
		flags: "--hostname my-rabbit -v $name:/var/lib/rabbitmq",
		ask:   "nsrun exec $name rabbitmqctl status | sed -E 's/limit: [0-9]{5,}$/thousands of connections/'", answer: "Sockets: 0, thousands of connections",
		says: "Server startup complete", bye: "SIGTERM received",
		keep: "nsrun exec $name rabbitmqctl add_vhost kept", kept: "nsrun exec $name rabbitmqctl list_vhosts",
	},
	{
		Recipe: Recipe{
			Name: "jenkins", // and all else of Java's behind tini
			Steps: `mkdir -p /usr/share/man/man1
				packages default-jdk-headless tini
				useradd --create-home --home-dir /var/jenkins_home jenkins
				cat >/srv/Main.java <<'END'
import com.sun.net.httpserver.HttpServer;
class Main {
	public static void main(String[] args) throws Exception {
		HttpServer server = HttpServer.create(new java.net.InetSocketAddress(8080), 0);
		server.createContext("/", e -> { e.sendResponseHeaders(200, 4); e.getResponseBody().write("Java".getBytes()); e.close(); });
		server.start();
		Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("going down")));
		System.out.println("fully up and running");
	}
}
END
				javac -d /srv /srv/Main.java`,
			Config: v1.Config{
				User: "jenkins", Entrypoint: []string{"tini", "--"}, Cmd: []string{"java", "-cp", "/srv", "Main"},
				Volumes: set("/var/jenkins_home"), ExposedPorts: set("8080/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:8080 -v $name:/var/jenkins_home",
		ask:   page, answer: "Java", says: "fully up and running", bye: "going down", exit: 143,
		keep: "nsrun exec $name sh -c 'echo kept >/var/jenkins_home/word'", kept: "nsrun exec $name cat /var/jenkins_home/word",
	},
	{
		Recipe: Recipe{
			Name: "registry",
			Steps: `packages docker-registry curl
				printf '%s\n' 'version: 0.1' 'storage: {filesystem: {rootdirectory: /var/lib/registry}}' 'http: {addr: ":5000"}' >/etc/config.yml`,
			Config: v1.Config{
				Entrypoint: []string{"docker-registry"}, Cmd: []string{"serve", "/etc/config.yml"},
				Volumes: set("/var/lib/registry"), ExposedPorts: set("5000/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:5000 -v $name:/var/lib/registry",
		ask:   page + "v2/", answer: "{}", says: "listening on", exit: noHandler,
		keep: `nsrun exec $name sh -ec 'echo kept >/word; at=$(curl -sfi -X POST localhost:5000/v2/a/blobs/uploads/ | tr -d "\r" | sed -n "s/^Location: //p")
			curl -sf -X PUT -H Content-Type:application/octet-stream --data-binary @/word "$at&digest=sha256:$(sha256sum /word | cut -c1-64)"'`,
		kept: page + "v2/a/blobs/sha256:$(echo kept | sha256sum | cut -c1-64)",
	},
	{
		Recipe: Recipe{
			Name:   "node",
			Steps:  `packages nodejs; useradd --create-home node`,
			Config: v1.Config{Cmd: []string{"node"}},
		},
		files: `echo 'require("http").createServer((q, a) => { console.log("asked for", q.url); a.end("node answers") }).listen(3000)' >app.js`,
		flags: "--init -u node -e NODE_ENV=production -w /home/node/app -v /srv/$name:/home/node/app -p 127.0.0.1:$port:3000", command: "node app.js",
		ask: page, answer: "node answers", says: "asked for /", exit: 143,
	},
	{
		Recipe: Recipe{
			Name:  "python", // as many applications have it: an init, and a program that leaves TERM to the kernel
			Steps: `packages python3-minimal libpython3-stdlib tini; useradd app; mkdir /app; echo "python answers" >/app/index.html`,
			Config: v1.Config{
				User: "app", WorkingDir: "/app", Env: []string{"PYTHONUNBUFFERED=1"},
				Entrypoint: []string{"tini", "--"}, Cmd: []string{"python3", "-m", "http.server", "8000"}, ExposedPorts: set("8000/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:8000",
		ask:   page, answer: "python answers", says: `"GET / HTTP/1.1" 200`, exit: 143,
	},
	{
		Recipe: Recipe{
			Name: "mosquitto",
			Steps: `packages gosu mosquitto mosquitto-clients
				mkdir -p /mosquitto/config /mosquitto/log
				printf '%s\n' 'listener 1883' 'allow_anonymous true' 'persistence true' 'persistence_location /mosquitto/data/' >/mosquitto/config/mosquitto.conf
				entry mosquitto /mosquitto/data`,
			Config: v1.Config{
				Entrypoint: []string{"/entry.sh"}, Cmd: []string{"mosquitto", "-c", "/mosquitto/config/mosquitto.conf"},
				Volumes: set("/mosquitto/data", "/mosquitto/log"), ExposedPorts: set("1883/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:1883 -v $name:/mosquitto/data",
		ask:   "nsrun exec $name mosquitto_sub -W 5 -C 1 -t '$SYS/broker/version'", answer: "mosquitto version", says: "running", bye: "terminating",
		keep: "nsrun exec $name mosquitto_pub -r -t word -m kept", kept: "nsrun exec $name mosquitto_sub -W 5 -C 1 -t word",
	},
	{
		Recipe: Recipe{
			Name: "postfix",
			Steps: `echo 'postfix postfix/main_mailer_type select Local only' | debconf-set-selections
				packages postfix
				postconf -e maillog_file=/dev/stdout mydestination=localhost myhostname=mail.example.com`,
			Config: v1.Config{Cmd: []string{"postfix", "start-fg"}, ExposedPorts: set("25/tcp")},
		},
		ask:    "nsrun exec -u www-data $name sh -c 'echo a letter | timeout 5 sendmail root@localhost'; nsrun exec $name cat /var/mail/root",
		answer: "a letter", says: "status=sent",
	},
	{
		Recipe: Recipe{
			Name: "supervisord",
			Steps: `packages supervisor nginx-light redis-server
				{
					printf '%s\n' '[supervisord]' 'nodaemon=true' 'user=root' 'logfile=/dev/null' 'logfile_maxbytes=0'
					for p in 'nginx -g "daemon off;"' redis-server; do
						printf '%s\n' "[program:${p%% *}]" "command=$p" 'redirect_stderr=true' 'stdout_logfile=/dev/stdout' 'stdout_logfile_maxbytes=0'
					done
				} >/etc/supervisor/supervisord.conf`,
			Config: v1.Config{Cmd: []string{"supervisord", "-c", "/etc/supervisor/supervisord.conf"}, ExposedPorts: set("80/tcp")},
		},
		flags: "-p 127.0.0.1:$port:80",
		ask:   page, answer: "Welcome to nginx", says: "Ready to accept connections", bye: "Received SIGTERM scheduling shutdown",
	},
	{
		Recipe: Recipe{
			Name: "cron",
			Steps: `packages cron
				echo '@reboot root { echo the job ran | tee /ran; } >/proc/1/fd/1 2>/proc/1/fd/2' >/etc/cron.d/job`,
			Config: v1.Config{Cmd: []string{"cron", "-f"}},
		},
		ask: "nsrun exec $name cat /ran", answer: "the job ran", says: "the job ran", exit: deaf,
	},
	{
		Recipe: Recipe{
			Name:  "node-exporter",
			Steps: `packages prometheus-node-exporter`,
			Config: v1.Config{
				User: "nobody", Entrypoint: []string{"prometheus-node-exporter"}, ExposedPorts: set("9100/tcp"),
			},
		},
		flags:   "-p 127.0.0.1:$port:9100 -v /proc:/host/proc:ro -v /sys:/host/sys:ro",
		command: "--path.procfs=/host/proc --path.sysfs=/host/sys",
		ask:     page + "metrics | grep ^node_memory_MemTotal_bytes", answer: "node_memory_MemTotal_bytes", says: "Listening on", exit: noHandler,
	},
	{
		Recipe: Recipe{
			Name: "caddy",
			Steps: `packages caddy libcap2-bin
				setcap cap_net_bind_service=+ep /usr/bin/caddy
				mkdir -p /config /data
				printf '%s\n' '{' ' auto_https off' '}' ':80' log 'respond "caddy answers"' >/etc/caddy/Caddyfile`,
			Config: v1.Config{
				Env: []string{"XDG_CONFIG_HOME=/config", "XDG_DATA_HOME=/data"}, WorkingDir: "/srv",
				Cmd:     []string{"caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"},
				Volumes: set("/config", "/data"), ExposedPorts: set("80/tcp", "443/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:80 -v $name:/data",
		ask:   page, answer: "caddy answers", says: "handled request", bye: "shutting down",
	},
	{
		Recipe: Recipe{
			Name:  "prometheus",
			Steps: `packages prometheus; mkdir /prometheus; chown nobody: /prometheus`,
			Config: v1.Config{
				User: "nobody", WorkingDir: "/prometheus", Entrypoint: []string{"prometheus"},
				Cmd:     []string{"--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"},
				Volumes: set("/prometheus"), ExposedPorts: set("9090/tcp"),
			},
		},
		files: `printf '%s\n' scrape_configs: '- job_name: itself' '  static_configs:' '  - targets: ["localhost:9090"]' >prometheus.yml`,
		flags: "-p 127.0.0.1:$port:9090 -v /srv/$name/prometheus.yml:/etc/prometheus/prometheus.yml -v $name:/prometheus",
		ask:   page + "-/ready", answer: "Ready", says: "Server is ready to receive web requests", bye: "See you next time",
	},
	{
		Recipe: capable("pihole", "cap_net_raw", `socket(my $raw, PF_INET, SOCK_RAW, 1) or die "open a raw socket: $!\n";`),
		flags:  "--cap-add=NET_RAW -p 127.0.0.1:$port:8200",
		ask:    "busybox nc -w 5 127.0.0.1 $port </dev/null", answer: "pihole answers", says: "pihole started", bye: "pihole ends",
	},
	{
		Recipe: Recipe{
			Name:   "systemd",
			Steps:  `packages systemd-sysv dbus nginx-light; systemctl enable nginx`,
			Config: v1.Config{Cmd: []string{"/sbin/init"}, ExposedPorts: set("80/tcp"), StopSignal: "SIGRTMIN+3"},
		},
		flags: "-p 127.0.0.1:$port:80",
		ask:   "nsrun exec $name systemctl is-system-running -q && " + page, answer: "Welcome to nginx",
	},
	{
		Recipe: Recipe{
			Name:  "distroless", // one static program; no shell, no /etc, no /tmp
			Steps: `packages busybox-static; mkdir -p /only/www; cp /bin/busybox /only/; echo "one file answers" >/only/www/index.html`,
			Only:  "/only",
			Config: v1.Config{
				User: "65532:65532", Entrypoint: []string{"/busybox", "httpd", "-f", "-vv", "-h", "/www", "-p"}, Cmd: []string{"8080"},
				ExposedPorts: set("8080/tcp"),
			},
		},
		flags: "-p 127.0.0.1:$port:8080",
		ask:   page, answer: "one file answers", says: "response:200", exit: deaf,
	},
}
