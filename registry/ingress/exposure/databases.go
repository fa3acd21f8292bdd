package exposure

import "fmt"

// database names the program whose standard port this is; empty: none has it. Many of these have no
// password by default. A port that web applications use as well, such as 8080 or 9000, is left out.
func database(port uint16) string {
	return map[uint16]string{
		1433: "SQL Server", 1521: "Oracle", 1883: "MQTT", 2181: "ZooKeeper", 2379: "etcd", 3306: "MySQL",
		4222: "NATS", 5432: "PostgreSQL", 5672: "AMQP", 5984: "CouchDB", 6379: "Redis", 7687: "Neo4j",
		8086: "InfluxDB", 9042: "Cassandra", 9092: "Kafka", 9200: "Elasticsearch", 9300: "Elasticsearch",
		11211: "memcached", 26257: "CockroachDB", 27017: "MongoDB", 61616: "ActiveMQ",
	}[port]
}

// Database names the database, cache or broker to whose standard port a published port leads; empty: none.
// A range is meant for something else, such as the data connections of FTP.
func (p Port) Database() string {
	if p.inside.Protocol != "tcp" || p.inside.Inside != p.inside.InsideLast {
		return ""
	}
	return database(p.inside.Inside)
}

// Refusal says why a new definition can't have this port, and the fix; empty if it can. A machine without a
// firewall would open a database to the internet.
func (p Port) Refusal() string {
	if p.Reach != Firewalled || p.Database() == "" {
		return ""
	}
	const format = "%s publishes the port of %s without an address; write %s for the machine itself, or %s for everybody; members of its network need no published port"
	return fmt.Sprintf(format, p.Written, p.Database(), p.At("127.0.0.1"), p.At("0.0.0.0"))
}
