package applications

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// shopUnit is a whole application. Its program keeps orders in files, and never calls fsync.
const shopUnit = `[Service]
ExecStart=./shop files ${STATE_DIRECTORY}
DynamicUser=yes
StateDirectory=shop
[X-Cluster]
Route=shop.example.test port=8080
Copies=3
Backup=daily
`

// plainShop is the cluster of TestOneProgramAndOneUnitFileAreAnApplication.
type plainShop struct {
	workloads.OrderStore
	files  string
	orders []customers.Order
}

const shopVolume = "state.shop"

// TestOneProgramAndOneUnitFileAreAnApplication loses no order that a customer saw confirmed over HTTPS.
func TestOneProgramAndOneUnitFileAreAnApplication(t *testing.T) {
	cluster.TakeTurn(t)
	s := openPlainShop(cluster.Boot(t, cluster.Servers(lab.Options{Name: "plainshop"})))
	s.badUpdate()
	s.drain()
	s.powerCut()
	s.restore()
}

func openPlainShop(c *cluster.Cluster) *plainShop {
	program, err := os.ReadFile(needs.Built(c, "bin/helpers/store", "lab-helpers"))
	c.Check(err)
	files := c.DirWith(map[string]string{"shop.service": shopUnit})
	c.Check(os.WriteFile(filepath.Join(files, "shop"), program, 0o755))
	c.Ctl("secret", "set", "backup", c.File("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"))
	c.Ctl("ingress", "enable")
	c.Ctl("apply", "--yes", "--set", "shop", files)
	return &plainShop{OrderStore: workloads.StoreAt(c, "shop"), files: files}
}

// during makes a fault while customers order through a machine that does not have the unit.
func (s *plainShop) during(what string, fault func(primary string)) {
	s.Helper()
	primary, standbys := storage.AllInSync(s.OrderStore.Cluster, shopVolume, 3)
	s.At = standbys[0]
	s.Stored(s.At, "")
	crowd := s.Admit(s.At, customers.Load{Customers: 2, Pause: 100 * time.Millisecond})
	workloads.AwaitOrders(s.OrderStore.Cluster, 5, crowd)
	fault(primary)
	workloads.AwaitOrders(s.OrderStore.Cluster, 5, crowd)
	s.orders = append(s.orders, crowd.Stop()...)
	s.hasAllOrders(what)
}

func (s *plainShop) hasAllOrders(after string) {
	s.Helper()
	if lost := customers.Lost(s.orders, s.Stored(s.At, "")); len(lost) > 0 {
		s.Fatalf("after %s, %d confirmed orders are lost; the first: %v\n%s", after, len(lost), lost[0], s.Try("events"))
	}
	s.Logf("after %s, all %d confirmed orders are there", after, len(s.orders)-len(customers.Failed(s.orders)))
}

func (s *plainShop) hasLeft(machine string) {
	s.Helper()
	s.Eventually("the shop runs on another machine than "+machine, cluster.RecoveryLimit, func() (string, bool) {
		all := s.Units("shop.service")
		if len(all) != 1 || len(all[0].States) != 1 {
			return cluster.Summary(all), false
		}
		now := all[0].States[0]
		return cluster.Summary(all), now.Active == "active" && now.Hostname != machine
	})
}

func (s *plainShop) badUpdate() {
	s.during("a bad update", func(string) {
		broken := strings.Replace(shopUnit, "./shop files", "./shop nonsense", 1)
		s.Check(os.WriteFile(filepath.Join(s.files, "shop.service"), []byte(broken), 0o644))
		s.Refused(9, []string{"shop"}, "apply", "--yes", "--set", "shop", s.files)
	})
}

func (s *plainShop) drain() {
	s.during("a drain", func(primary string) {
		s.Ctl("machine", "drain", "--no-block", primary) // its copy has no other machine to go to
		s.hasLeft(primary)
		s.Ctl("machine", "restore", primary)
	})
}

func (s *plainShop) powerCut() {
	var off string
	s.during("a power cut", func(primary string) {
		off = primary
		s.CutPower(primary)
		s.hasLeft(primary)
	})
	s.Check(s.Lab.Start(s.Context(), off))
	s.AwaitRejoined()
}

// restore repairs a deletion that the standbys have repeated.
func (s *plainShop) restore() {
	primary, _ := storage.AllInSync(s.OrderStore.Cluster, shopVolume, 3)
	s.Ctl("volume", "backup", shopVolume, "--new-repository") // the directory is each machine's own
	s.Ctl("volume", "check", shopVolume)
	s.Must(primary, "sh", "-c", "rm -r /var/lib/shop/*")
	if left := s.Stored(s.At, ""); len(left) > 0 {
		s.Fatalf("%d orders have outlasted their deletion", len(left))
	}
	s.Ctl("volume", "restore", shopVolume, "--from-backup", "--replace", "--stop")
	s.hasAllOrders("a restore")
	s.during("new orders", func(string) {})
}
