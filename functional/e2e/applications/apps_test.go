package applications

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// application is a compose project in apps/, with the promises that it gets.
type application struct {
	// name is that of its directory, and of its set.
	name string
	// labName tells apart two tests of one application. Empty: the application's name.
	labName string
	// service is the one that is moved, and whose machine fails. It has the volume.
	service, volume string
	// unit is the only unit file of an application without compose files. volume is then a whole name.
	unit string
	// peers are the other members of a store that replicates itself. Its volumes have no standbys.
	peers []string
	// leaderCheck is a script that succeeds only in the member that takes the writes. With it, the
	// machine of that member fails.
	leaderCheck string
	// confirmed writes pass a route, so a power cut may lose none.
	confirmed bool
	// unsaved is how long the program itself may keep an acknowledged write in memory only.
	unsaved time.Duration
	// hasMajority says that a majority of the members must serve through each planned step.
	hasMajority bool
	// oneServer puts all services on one machine.
	oneServer bool
	// profile is that of its machines, so that the suite is scanned beside each firewall. Empty: ufw.
	profile lab.Profile
}

// noProfile stands for machines without a firewall.
const noProfile lab.Profile = "none"

// appStep is something that happens to an application. After each, the client must have all
// promised data, and the cluster must agree with the client.
type appStep struct {
	name string
	do   func(*appTrial)
}

var (
	deployStep  = appStep{"deploy", (*appTrial).deploy}
	protectStep = appStep{"add copies and backups", (*appTrial).protect}
)

// lifeAnd returns the steps of every application, and then more.
func lifeAnd(more ...appStep) []appStep {
	return slices.Concat([]appStep{
		deployStep,
		{"reboot without copies", (*appTrial).rebootWithoutCopies},
		protectStep,
		{"crash", (*appTrial).crash},
		{"update", (*appTrial).update},
		{"bad update", (*appTrial).badUpdate},
		{"move", (*appTrial).move},
		{"reboot", (*appTrial).reboot},
		{"power cut", (*appTrial).powerCut},
		{"restore", (*appTrial).restore},
	}, more)
}

func TestAppWordPress(t *testing.T) {
	app := application{name: "wordpress", service: "db", volume: "db", confirmed: true}
	app.goesThrough(t, lifeAnd(appStep{"restore after a move", (*appTrial).restoreAfterMove}))
}

func TestAppGitea(t *testing.T) {
	app := application{name: "gitea", service: "server", volume: "data", confirmed: true}
	app.goesThrough(t, lifeAnd(appStep{"slow migration", (*appTrial).slowMigration}))
}

func TestAppCelery(t *testing.T) {
	job := appStep{"deploy during a scheduled job", (*appTrial).deployDuringJob}
	app := application{name: "celery", service: "db", volume: "db", confirmed: true, profile: lab.Nftables}
	app.goesThrough(t, lifeAnd(job))
}

func TestAppRabbitMQ(t *testing.T) {
	app := application{name: "rabbitmq", service: "broker", volume: "data", confirmed: true, profile: lab.Firewalld}
	app.goesThrough(t, lifeAnd())
}

func TestAppNATS(t *testing.T) {
	application{name: "nats", service: "nats", volume: "store", profile: lab.Docker}.goesThrough(t, lifeAnd())
}

// Redis delays the write to its log for up to 2 s while the disk is busy.
func TestAppSentinel(t *testing.T) {
	application{
		name: "sentinel", service: "primary", volume: "primary", peers: []string{"replica"}, unsaved: 2 * time.Second,
		leaderCheck: "redis-cli role | grep -qx master",
	}.goesThrough(t, lifeAnd())
}

func TestAppSentinelByAddresses(t *testing.T) {
	app := application{name: "sentinel-addresses", service: "primary", oneServer: true}
	app.goesThrough(t, []appStep{deployStep, {"stop the primary", (*appTrial).stop}})
}

func TestAppRedisUpgrade(t *testing.T) {
	app := application{name: "redis-upgrade", service: "queue", volume: "data"}
	app.goesThrough(t, []appStep{deployStep, protectStep, {"upgrade beside a bad worker", (*appTrial).upgradeRedis}})
}

func TestAppEtcd(t *testing.T) {
	application{
		name: "etcd", service: "etcd1", volume: "etcd1", peers: []string{"etcd2", "etcd3"}, hasMajority: true,
	}.goesThrough(t, lifeAnd())
}

func TestAppPrometheus(t *testing.T) {
	app := application{name: "prometheus", service: "prometheus", volume: "data", unsaved: 3 * time.Second}
	app.goesThrough(t, lifeAnd())
}

func TestAppMongoDB(t *testing.T) {
	application{name: "mongodb", service: "db", volume: "data"}.goesThrough(t, lifeAnd())
}

// Mosquitto saves every 10 s, and counts in whole seconds.
func TestAppMosquitto(t *testing.T) {
	app := application{name: "mosquitto", service: "broker", volume: "data", unsaved: 12 * time.Second}
	app.goesThrough(t, lifeAnd())
}

func TestAppZooKeeper(t *testing.T) {
	application{
		name: "zookeeper", service: "zoo1", volume: "zoo1", peers: []string{"zoo2", "zoo3"}, hasMajority: true,
	}.goesThrough(t, lifeAnd())
}

func TestAppOpenLDAP(t *testing.T) {
	application{name: "openldap", service: "ldap", volume: "data", profile: noProfile}.goesThrough(t, lifeAnd())
}

func TestAppMail(t *testing.T) {
	application{name: "mail", service: "imap", volume: "mail"}.goesThrough(t, lifeAnd())
}
