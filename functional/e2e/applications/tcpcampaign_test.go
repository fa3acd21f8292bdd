package applications

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
)

var tcpFaultCount = flag.Int("tcp-faults", len(tcpFaults), "how many faults TestNoWriteThroughATCPRouteIsLost makes")

// TestNoWriteThroughATCPRouteIsLost has git over ssh, psql and an AMQP client write to the site's
// name without a pause, while the machine with their data loses its power or is cut off. After each
// fault, each client must read back all that it has ever seen acknowledged.
//
// Gitea, PostgreSQL and RabbitMQ are behind routes, and their volumes have three
// copies. In half of the faults, the machine also has the floating address. For a long run:
//
//	make test-all TESTS=TestNoWriteThroughATCPRouteIsLost ARGS=-tcp-faults=50
//
//test:campaign power cuts and partitions under three protocols
//test:data acknowledged pushes, commits and messages
func TestNoWriteThroughATCPRouteIsLost(t *testing.T) {
	c := beginTCPCampaign(t, fmt.Sprint("tcp-", *cluster.Seed), true)
	goesOn := cluster.BeginCampaign(*tcpFaultCount)
	for goesOn(c.made) && !t.Failed() {
		holders := c.holders()
		if len(slices.Compact(slices.Clone(holders))) > 1 {
			t.Fatalf("the volumes are on %v, so one fault can't hit them all", holders)
		}
		c.makeFault(holders[0])
		for _, client := range c.clients {
			if client.loss != nil {
				t.Errorf("%s: %v", client.name, client.loss)
			}
		}
	}
}

// TestWritesThroughTCPRoutesAreLostWithoutConfirmation is the control: the same faults must cost
// each of the three clients an acknowledged write. Their volumes can part without the option, so a
// fault aims at the first client that has lost nothing yet.
func TestWritesThroughTCPRoutesAreLostWithoutConfirmation(t *testing.T) {
	const faultsMax = 25
	c := beginTCPCampaign(t, "tcpcontrol", false)
	hasAll := func(client *tcpClient) bool { return client.loss == nil }
	for c.made < faultsMax && slices.ContainsFunc(c.clients, hasAll) {
		c.makeFault(c.holders()[slices.IndexFunc(c.clients, hasAll)])
	}
	for _, client := range c.clients {
		if hasAll(client) {
			t.Errorf("%s has lost nothing without the option, so these faults prove nothing", client.name)
		}
	}
}

// tcpFault hits the machine that holds the data.
type tcpFault struct {
	name string
	// hitsAddress says that this machine also has the floating address, and so the clients' connections.
	hitsAddress bool
	// make ends the fault once the clients write again.
	make func(c *tcpCampaign, victim string)
}

var tcpFaults = []tcpFault{
	{"power cut of the holder", false, (*tcpCampaign).cutPowerOf},
	{"power cut of the holder and the address", true, (*tcpCampaign).cutPowerOf},
	{"partition of the holder", false, (*tcpCampaign).cutOff},
	{"partition of the holder, the address and at first the clients", true, (*tcpCampaign).cutOffWithClients},
}

// tcpCampaign is the project apps/tcp-routes in a lab, with its clients on the witness.
type tcpCampaign struct {
	*appTrial
	random  *rand.Rand
	clients []*tcpClient
	row     []tcpFault // made and planned
	made    int
}

// tcpClient is one client of apps/tcp-routes/clients.py, with all that it has seen.
type tcpClient struct {
	name   string
	volume string // of its program
	judge  *apps.Judge
	ledger apps.Ledger
	// last is the write that has ended last.
	last                 atomic.Pointer[tcpWrite]
	acknowledged, failed atomic.Int64
	isWriting            atomic.Bool
	// loss is the first one that was found. The client's data is not read again after it.
	loss error
}

type tcpWrite struct {
	begun time.Time
	err   error
}

func beginTCPCampaign(t *testing.T, labName string, confirmed bool) *tcpCampaign {
	cluster.TakeTurn(t)
	a := application{name: "tcp-routes", labName: labName}.boot(t)
	c := &tcpCampaign{appTrial: a, random: rand.New(rand.NewPCG(*cluster.Seed, 0))}
	if !confirmed {
		routes := regexp.MustCompile(`(?m)(app\.example\.test|tcp://).*$`)
		project := routes.ReplaceAllString(c.readFile("compose.yaml"), "$0 confirm=no")
		c.writeFile("compose.yaml", strings.ReplaceAll(project, "Copies: 3", "Copies: 3, MaxLoss: 1min"))
	}
	c.demoteWitness()
	c.enableIngress()
	c.allowTCPRoutes()
	c.runs(0, "apply", "--yes", ".")
	c.startTCPClients()
	return c
}

// demoteWitness leaves the quorum to the servers, also when the witness is cut off with one of them.
func (c *tcpCampaign) demoteWitness() {
	c.Ctl("machine", "demote", c.witness)
	c.Eventually("the servers are the control machines", cluster.RecoveryLimit, func() (string, bool) {
		all := c.Machines()
		isWrong := func(m cluster.Machine) bool { return m.Member == (m.Hostname == c.witness) }
		return fmt.Sprintf("%+v", all), len(all) > 0 && !slices.ContainsFunc(all, isWrong)
	})
}

// startTCPClients runs them outside the cluster, so that they go on when the witness is cut off.
func (c *tcpCampaign) startTCPClients() {
	testimages.Publish(c.appTrial.Cluster, "clients:1", c.image("clients:1"))
	c.giveJudgeFile("judging.py", "judging.py")
	c.giveJudgeFile("gitea.py", "gitea/judge.py")
	c.giveJudgeFile("rabbitmq.py", "rabbitmq/judge.py")
	c.giveJudgeFile("clients.py", "tcp-routes/clients.py")
	c.giveJudge(".env", appVariables)
	const run = "exec nsrun run --rm --init -i --network host --add-host app.example.test:" + appSiteAddress +
		" --env-file /srv/judge/.env -v /srv/judge:/judge -w /judge clients:1 python3 clients.py "
	c.clients = []*tcpClient{{name: "git", volume: "git"}, {name: "psql", volume: "db"}, {name: "amqp", volume: "broker"}}
	c.holders()
	for _, client := range c.clients {
		client.judge = c.startJudgeBy(run + client.name)
		client.last.Store(&tcpWrite{})
		c.agrees(client.judge.Setup, exitedWithZero)
	}
	c.holders()
	for _, client := range c.clients {
		c.inBackground(func(ctx context.Context) { c.keepWriting(ctx, client) })
	}
	c.awaitWrites()
}

// keepWriting begins a write as soon as the last has ended, but at most twenty in a second.
func (c *tcpCampaign) keepWriting(ctx context.Context, client *tcpClient) {
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
		if time.Since(client.last.Load().begun) < c.intervalOf(client) {
			continue
		}
		begun := time.Now()
		client.isWriting.Store(true)
		_, err := client.ledger.Write(client.judge.Write)
		client.isWriting.Store(false)
		client.last.Store(&tcpWrite{begun, err})
		if err == nil {
			client.acknowledged.Add(1)
		} else {
			client.failed.Add(1)
		}
	}
}

// intervalOf slows all clients down while one of them fails, so that its program gets the CPU time to start.
func (c *tcpCampaign) intervalOf(client *tcpClient) time.Duration {
	switch {
	case client.isFailing():
		return time.Second
	case slices.ContainsFunc(c.clients, (*tcpClient).isFailing):
		return 5 * time.Second
	}
	return 0
}

func (client *tcpClient) isFailing() bool { return client.last.Load().err != nil }

// writers names the clients that are waiting for an acknowledgement.
func (c *tcpCampaign) writers() (names []string) {
	for _, client := range c.clients {
		if client.isWriting.Load() {
			names = append(names, client.name)
		}
	}
	return names
}

// awaitWrites waits until each client has seen a write acknowledged that it began after this call.
func (c *tcpCampaign) awaitWrites() {
	c.Helper()
	since := time.Now()
	for _, client := range c.clients {
		c.Eventually(client.name+" writes", cluster.RecoveryLimit, func() (string, bool) {
			last := client.last.Load()
			return fmt.Sprintf("%+v", *last), last.err == nil && last.begun.After(since)
		})
	}
}

// holders waits until all volumes have their copies, and returns the machine of each client's volume.
func (c *tcpCampaign) holders() (machines []string) {
	c.Helper()
	for _, client := range c.clients {
		holder, _ := storage.AllInSync(c.appTrial.Cluster, c.name+"_"+client.volume, len(c.servers))
		machines = append(machines, holder)
	}
	return machines
}

// nextFault has each kind once before any comes again.
func (c *tcpCampaign) nextFault() tcpFault {
	if c.made == len(c.row) {
		for _, i := range c.random.Perm(len(tcpFaults)) {
			c.row = append(c.row, tcpFaults[i])
		}
	}
	c.made++
	return c.row[c.made-1]
}

// makeFault logs one line, with the totals so far, and notes each client's first loss.
func (c *tcpCampaign) makeFault(victim string) {
	begun := time.Now()
	fault := c.nextFault()
	c.placeAddress(victim, fault.hitsAddress)
	c.awaitWrites()
	cluster.Pause(c.Cluster, c.upTo(2*time.Second))
	hit := time.Now()
	c.Logf("%d: %s %s, on %s, in writes of %v", c.made, hit.Format(time.TimeOnly), fault.name, victim, c.writers())
	fault.make(c, victim)
	var outcomes []string
	for _, client := range c.clients {
		away := client.ledger.LongestGap(hit)
		outcomes = append(outcomes, fmt.Sprintf("%s was away for %.0f s", client.name, away.Seconds()))
	}
	c.AwaitRejoined()
	if slices.Contains(c.holders(), victim) {
		c.Fatalf("%s still holds a volume, so the fault could lose nothing", victim)
	}
	for i, client := range c.clients {
		c.readBack(client)
		outcomes[i] += fmt.Sprintf(", has %d acknowledged and %d failed writes, loss: %v",
			client.acknowledged.Load(), client.failed.Load(), client.loss)
	}
	workloads.DeleteKeptWrites(c.appTrial.Cluster)
	c.Logf("%d: took %.0f s; %s", c.made, time.Since(begun).Seconds(), strings.Join(outcomes, "; "))
}

func (c *tcpCampaign) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// placeAddress puts the floating address on the victim, or on another server.
func (c *tcpCampaign) placeAddress(victim string, onVictim bool) {
	const address = "ingress-address.service"
	others := slices.DeleteFunc(slices.Clone(c.servers), func(m string) bool { return m == victim })
	target := others[c.random.IntN(len(others))]
	if onVictim {
		target = victim
	}
	if isOnVictim := c.BecomeActive(address)[address].Hostname == victim; isOnVictim != onVictim {
		c.Ctl("move", address, target)
	}
}

// readBack judges the first complete answer: only a read that fails is made again.
func (c *tcpCampaign) readBack(client *tcpClient) {
	if client.loss != nil {
		return
	}
	c.Eventually(client.name+" reads", cluster.RecoveryLimit, func() (string, bool) {
		before := time.Now()
		stored, err := client.judge.Read()
		if err != nil {
			c.Logf("%s: %v", client.name, err)
			return err.Error(), false
		}
		_, client.loss = client.ledger.Check(stored, before)
		return "", true
	})
}

func (c *tcpCampaign) cutPowerOf(victim string) {
	c.CutPowerAfter(victim, c.random.IntN(2) == 0)
	c.awaitWrites()
	c.PowerOn(victim)
}

func (c *tcpCampaign) cutOff(victim string) {
	c.Check(c.Lab.Partition(victim))
	c.awaitWrites()
	c.Check(c.Lab.Heal())
}

// cutOffWithClients leaves the clients their way to a holder that has no standby, until before or
// after it is frozen. Then they reach only the other servers.
func (c *tcpCampaign) cutOffWithClients(victim string) {
	c.Check(c.Lab.Partition(victim, c.witness))
	cluster.Pause(c.Cluster, 3*time.Second+c.upTo(7*time.Second))
	c.cutOff(victim)
}
