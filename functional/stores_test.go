package functional

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// storeScript runs testdata/store on the kind of storage that its argument names.
const storeScript = `case $1 in
files | rename) exec /store $1 /data ;;
sqlite)
	sqlite3 /data/db 'PRAGMA journal_mode=WAL'
	exec /store sql 1 sqlite3 -bail /data/db
	;;
esac
as="setpriv --reuid postgres --regid postgres --clear-groups"
busybox chown postgres: /data
[ -s /data/db/PG_VERSION ] || $as initdb -D /data/db --data-checksums --auth=trust --no-sync
busybox rm -f /data/db/postmaster.pid
$as postgres -D /data/db -h '' -k /tmp -c jit=off -c recovery_init_sync_method=syncfs &
postgres=$!
until pg_isready -q; do kill -0 $postgres; busybox sleep 0.1; done
/store sql 8 psql -qAt -v ON_ERROR_STOP=1 &
trap "kill $!" TERM
wait $! || wait $! || : # a signal ends the first wait
kill -INT $postgres
wait $postgres
`

// storeProject is an application of one unit.
const storeProject = `name: KIND
services:
  store:
    image: store
    restart: always
    command: sh -e /store.sh KIND
    environment: {PGHOST: /tmp, PGUSER: postgres}
    healthcheck: {test: "busybox nc 127.0.0.1 8080 </dev/null", interval: 1s, start_period: 2m}
    volumes: ["data:/data"]
    x-cluster: {Route: [KIND.example.test OPTION], RoutePort: 8080}
volumes:
  data:
    x-cluster: {Copies: COPIES}
`

// keysProject has idempotency keys and orders in two volumes of two units.
const keysProject = `name: keys
services:
  web:
    image: store
    restart: always
    command: /store keys /data db
    depends_on: [db]
    volumes: ["keys:/data"]
    x-cluster: {Route: keys.example.test OPTION, RoutePort: 8080}
  db:
    image: store
    restart: always
    command: /store synced /data
    volumes: ["data:/data"]
volumes:
  keys:
    x-cluster: {Copies: COPIES}
  data:
    x-cluster: {Copies: COPIES}
`

// pushStore pushes the image "store": a base with testdata/store and storeScript.
func (c *cluster) pushStore(base v1.Image) {
	c.Helper()
	program, err := os.ReadFile(needs.Built(c, "../bin/helpers/store", "lab-helpers"))
	c.check(err)
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	for name, content := range map[string][]byte{"store": program, "store.sh": []byte(storeScript)} {
		c.check(archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := archive.Write(content)
		c.check(err)
	}
	c.check(archive.Close())
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil })
	c.check(err)
	image, err := mutate.AppendLayers(base, layer)
	c.check(err)
	c.pushAs("store", image)
}

// orderStore is a route that takes the orders of package customers.
type orderStore struct {
	*cluster
	name, url, rootPEM string
	project            string // its compose file, if openStore has written that
}

func (c *cluster) orderStore(name string) orderStore {
	return orderStore{cluster: c, name: name, url: "https://" + name + ".example.test/",
		rootPEM: c.ctl("ingress", "ca", "--domains=")}
}

// openStore starts a store of the kind postgres, sqlite, files, rename or keys, with an option for its route.
func (c *cluster) openStore(kind, option string, copies int) orderStore {
	c.Helper()
	project := storeProject
	if kind == "keys" {
		project = keysProject
	}
	keys := fmt.Sprint(copies)
	if option == "confirm=no" {
		keys += ", MaxLoss: 1min"
	}
	project = strings.NewReplacer("KIND", kind, "OPTION", option, "COPIES", keys).Replace(project)
	c.ctl("apply", "--yes", c.dir(map[string]string{"compose.yaml": project}))
	s := c.orderStore(kind)
	s.project = project
	return s
}

// volume is that of a storeProject.
func (s orderStore) volume() string { return s.name + "_data" }

// through is the store as one machine's ingress serves it. Customers wait longer than the proxy does.
func (s orderStore) through(machine string) customers.Site {
	return customers.Site{Lab: s.lab, Address: publicAddress(machine), URL: s.url, RootPEM: s.rootPEM, Timeout: 70 * time.Second}
}

// stored waits until a machine serves the store, and returns the IDs from one on.
func (s orderStore) stored(machine, from string) (ids []string) {
	s.Helper()
	s.eventually(machine+" serves "+s.url, recoveryLimit, func() (string, bool) {
		var err error
		ids, err = s.through(machine).Stored(s.Context(), from)
		return fmt.Sprint(err), err == nil
	})
	return ids
}

// burst is a number of files that a store writes at once, beside its orders.
type burst struct {
	name             string
	files, sizeBytes int
	megabits         int // the rate of the primary's link meanwhile; 0: unlimited
}

var bursts = []burst{
	{"300 MB at 100 Mbit", 1, 300e6, 100},
	{"1 GiB", 1, 1 << 30, 0},
	{"40000 files", 40_000, 500, 0},
}

// beginBurst first deletes the files of the last burst.
func (s orderStore) beginBurst(primary string, b burst) {
	s.Helper()
	s.check(s.lab.Throttle(primary, b.megabits))
	s.awaitPage(primary, fmt.Sprintf("burst?files=%d&bytes=%d", b.files, b.sizeBytes), "begun")
}

// writeBurst returns when the program has written the files. The standby may still lack them.
func (s orderStore) writeBurst(primary string, b burst) {
	s.Helper()
	s.beginBurst(primary, b)
	s.awaitPage(primary, "burst", "done")
}

func (s orderStore) awaitPage(machine, path, want string) {
	s.Helper()
	s.eventually(s.url+path+" says "+want, recoveryLimit, func() (string, bool) {
		page, err := s.through(machine).Get(s.Context(), path)
		return fmt.Sprint(page, err), page == want
	})
}

// allInSync waits until a volume has exactly so many copies, all in sync.
func (c *cluster) allInSync(volume string, copies int) (primary string, standbys []string) {
	c.Helper()
	c.eventually(fmt.Sprint(volume, " has ", copies, " copies in sync"), recoveryLimit, func() (string, bool) {
		var all []listedVolume
		c.read(&all, "volume", "list", "-o", "json")
		standbys = nil
		for _, v := range all {
			if v.Name != volume || v.Replication.Waits != "" || len(v.Replication.Standbys) != copies-1 {
				continue
			}
			primary = v.Hostname
			for _, standby := range v.Replication.Standbys {
				if standby.InSync {
					standbys = append(standbys, standby.Hostname)
				}
			}
		}
		return fmt.Sprintf("%+v", all), len(standbys) == copies-1
	})
	return primary, standbys
}

// admit lets customers place orders through a machine, at most until the test ends.
func (s orderStore) admit(machine string, load customers.Load) *customers.Crowd {
	crowd := s.through(machine).Start(s.Context(), load)
	s.Cleanup(func() { crowd.Abort() })
	return crowd
}

// awaitOrders waits until each crowd has placed so many new orders in a row that were confirmed.
func (c *cluster) awaitOrders(count int, crowds ...*customers.Crowd) {
	c.Helper()
	since := time.Now()
	for _, crowd := range crowds {
		c.eventually("orders are confirmed", recoveryLimit, func() (string, bool) {
			err := crowd.Steady(count, since)
			return fmt.Sprint(err), err == nil
		})
	}
}

// allConfirmed stops crowds, none of whose orders may have failed, and returns the orders.
func (c *cluster) allConfirmed(when string, crowds ...*customers.Crowd) (orders []customers.Order) {
	c.Helper()
	for _, crowd := range crowds {
		orders = append(orders, crowd.Stop()...)
	}
	if failed := customers.Failed(orders); len(failed) > 0 {
		c.Errorf("%s, %d of %d orders failed; the first: %v", when, len(failed), len(orders), failed[0])
	}
	return orders
}

// signalClusterd sends a signal to the clusterd of machines. STOP also hangs their members of etcd.
func (c *cluster) signalClusterd(signal string, machines ...string) {
	c.Helper()
	for _, m := range machines {
		c.must(m, "sh", "-c", "kill -"+signal+" "+c.show(m, "clusterd.service", "MainPID")["MainPID"])
	}
}

// thirdMachine is the one of m1 to m3 that is neither a nor b.
func thirdMachine(a, b string) string {
	return "m" + strings.NewReplacer(a[1:], "", b[1:], "").Replace("123")
}
