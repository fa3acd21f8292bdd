package workloads

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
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

// PushStore pushes the image "store": a base with testdata/store and storeScript.
func PushStore(c *cluster.Cluster, base v1.Image) {
	c.Helper()
	program, err := os.ReadFile(needs.Built(c, "bin/helpers/store", "lab-helpers"))
	c.Check(err)
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	for name, content := range map[string][]byte{"store": program, "store.sh": []byte(storeScript)} {
		c.Check(archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := archive.Write(content)
		c.Check(err)
	}
	c.Check(archive.Close())
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files.Bytes())), nil
	})
	c.Check(err)
	image, err := mutate.AppendLayers(base, layer)
	c.Check(err)
	testimages.PushAs(c, "store", image)
}

// OrderStore is a route that takes the orders of package customers.
type OrderStore struct {
	*cluster.Cluster
	Name, URL, rootPEM string
	Project            string // its compose file, if OpenStore has written that
}

// StoreAt returns the store that answers at NAME.example.test.
func StoreAt(c *cluster.Cluster, name string) OrderStore {
	return OrderStore{Cluster: c, Name: name, URL: "https://" + name + ".example.test/",
		rootPEM: c.Ctl("ingress", "ca", "--domains=")}
}

// OpenStore starts a store of the kind postgres, sqlite, files, rename or keys, with an option for its route.
func OpenStore(c *cluster.Cluster, kind, option string, copies int) OrderStore {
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
	c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": project}))
	s := StoreAt(c, kind)
	s.Project = project
	return s
}

// Volume is that of a storeProject.
func (s OrderStore) Volume() string { return s.Name + "_data" }

// Through is the store as one machine's ingress serves it. Customers wait longer than the proxy does.
func (s OrderStore) Through(machine string) customers.Site {
	return customers.Site{Lab: s.Lab, Address: cluster.PublicAddress(machine), URL: s.URL, RootPEM: s.rootPEM,
		Timeout: 70 * time.Second}
}

// Stored waits until a machine serves the store, and returns the IDs from one on.
func (s OrderStore) Stored(machine, from string) (ids []string) {
	s.Helper()
	s.Eventually(machine+" serves "+s.URL, cluster.RecoveryLimit, func() (string, bool) {
		var err error
		ids, err = s.Through(machine).Stored(s.Context(), from)
		return fmt.Sprint(err), err == nil
	})
	return ids
}

// Burst is a number of files that a store writes at once, beside its orders.
type Burst struct {
	Name             string
	files, sizeBytes int
	Megabits         int // the rate of the primary's link meanwhile; 0: unlimited
}

// Bursts are the sudden loads that stores must outlast.
var Bursts = []Burst{
	{"300 MB at 100 Mbit", 1, 300e6, 100},
	{"1 GiB", 1, 1 << 30, 0},
	{"40000 files", 40_000, 500, 0},
}

// BeginBurst first deletes the files of the last burst.
func (s OrderStore) BeginBurst(primary string, b Burst) {
	s.Helper()
	s.Check(s.Lab.Throttle(primary, b.Megabits))
	s.awaitPage(primary, fmt.Sprintf("burst?files=%d&bytes=%d", b.files, b.sizeBytes), "begun")
}

// WriteBurst returns when the program has written the files. The standby may still lack them.
func (s OrderStore) WriteBurst(primary string, b Burst) {
	s.Helper()
	s.BeginBurst(primary, b)
	s.awaitPage(primary, "burst", "done")
}

func (s OrderStore) awaitPage(machine, path, want string) {
	s.Helper()
	s.Eventually(s.URL+path+" says "+want, cluster.RecoveryLimit, func() (string, bool) {
		page, err := s.Through(machine).Get(s.Context(), path)
		return fmt.Sprint(page, err), page == want
	})
}

// Admit lets customers place orders through a machine, at most until the test ends.
func (s OrderStore) Admit(machine string, load customers.Load) *customers.Crowd {
	crowd := s.Through(machine).Start(s.Context(), load)
	s.Cleanup(func() { crowd.Abort() })
	return crowd
}

// AwaitOrders waits until each crowd has placed so many new orders in a row that were confirmed.
func AwaitOrders(c *cluster.Cluster, count int, crowds ...*customers.Crowd) {
	c.Helper()
	since := time.Now()
	for _, crowd := range crowds {
		c.Eventually("orders are confirmed", cluster.RecoveryLimit, func() (string, bool) {
			err := crowd.Steady(count, since)
			return fmt.Sprint(err), err == nil
		})
	}
}

// AllConfirmed stops crowds, none of whose orders may have failed, and returns the orders.
func AllConfirmed(c *cluster.Cluster, when string, crowds ...*customers.Crowd) (orders []customers.Order) {
	c.Helper()
	for _, crowd := range crowds {
		orders = append(orders, crowd.Stop()...)
	}
	if failed := customers.Failed(orders); len(failed) > 0 {
		c.Errorf("%s, %d of %d orders failed; the first: %v", when, len(failed), len(orders), failed[0])
	}
	return orders
}

// FewCustomers is a light load.
var FewCustomers = customers.Load{Customers: 2, Pause: 100 * time.Millisecond}

// PrepareStores gives a cluster the stores' image and an ingress.
func PrepareStores(c *cluster.Cluster) {
	c.Helper()
	busybox, err := lab.Busybox(c.Context())
	c.Check(err)
	PushStore(c, busybox)
	c.Ctl("ingress", "enable")
}

// FilesProject is a store of files with two copies.
func FilesProject(option string) string {
	return strings.NewReplacer("KIND", "files", "OPTION", option, "COPIES", "2").Replace(storeProject)
}

// Always is the strictest value of a route's option confirm=.
const Always = "always"
