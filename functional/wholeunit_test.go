package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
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
	orderStore
	files  string
	orders []customers.Order
}

const shopVolume = "state.shop"

// TestOneProgramAndOneUnitFileAreAnApplication loses no order that a customer saw confirmed over HTTPS.
func TestOneProgramAndOneUnitFileAreAnApplication(t *testing.T) {
	takeTurn(t)
	s := openPlainShop(ownCluster(t, servers(lab.Options{Name: "plainshop"})))
	s.badUpdate()
	s.drain()
	s.powerCut()
	s.restore()
}

func openPlainShop(c *cluster) *plainShop {
	program, err := os.ReadFile(needs.Built(c, "../bin/helpers/store", "lab-helpers"))
	c.check(err)
	files := c.dir(map[string]string{"shop.service": shopUnit})
	c.check(os.WriteFile(filepath.Join(files, "shop"), program, 0o755))
	c.ctl("secret", "set", "backup", c.file("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"))
	c.ctl("ingress", "enable")
	c.ctl("apply", "--yes", "--set", "shop", files)
	return &plainShop{orderStore: c.orderStore("shop"), files: files}
}

// during makes a fault while customers order through a machine that does not have the unit.
func (s *plainShop) during(what string, fault func(primary string)) {
	s.Helper()
	primary, standbys := s.allInSync(shopVolume, 3)
	s.at = standbys[0]
	s.stored(s.at, "")
	crowd := s.admit(s.at, customers.Load{Customers: 2, Pause: 100 * time.Millisecond})
	s.awaitOrders(5, crowd)
	fault(primary)
	s.awaitOrders(5, crowd)
	s.orders = append(s.orders, crowd.Stop()...)
	s.hasAllOrders(what)
}

func (s *plainShop) hasAllOrders(after string) {
	s.Helper()
	if lost := customers.Lost(s.orders, s.stored(s.at, "")); len(lost) > 0 {
		s.Fatalf("after %s, %d confirmed orders are lost; the first: %v\n%s", after, len(lost), lost[0], s.try("events"))
	}
	s.Logf("after %s, all %d confirmed orders are there", after, len(s.orders)-len(customers.Failed(s.orders)))
}

func (s *plainShop) hasLeft(machine string) {
	s.Helper()
	s.eventually("the shop runs on another machine than "+machine, recoveryLimit, func() (string, bool) {
		all := s.units("shop.service")
		if len(all) != 1 || len(all[0].States) != 1 {
			return summary(all), false
		}
		now := all[0].States[0]
		return summary(all), now.Active == "active" && now.Hostname != machine
	})
}

func (s *plainShop) badUpdate() {
	s.during("a bad update", func(string) {
		broken := strings.Replace(shopUnit, "./shop files", "./shop nonsense", 1)
		s.check(os.WriteFile(filepath.Join(s.files, "shop.service"), []byte(broken), 0o644))
		s.refused(9, []string{"shop"}, "apply", "--yes", "--set", "shop", s.files)
	})
}

func (s *plainShop) drain() {
	s.during("a drain", func(primary string) {
		s.ctl("machine", "drain", "--no-block", primary) // its copy has no other machine to go to
		s.hasLeft(primary)
		s.ctl("machine", "restore", primary)
	})
}

func (s *plainShop) powerCut() {
	var off string
	s.during("a power cut", func(primary string) {
		off = primary
		s.cutPower(primary)
		s.hasLeft(primary)
	})
	s.check(s.lab.Start(s.Context(), off))
	s.awaitRejoined()
}

// restore repairs a deletion that the standbys have repeated.
func (s *plainShop) restore() {
	primary, _ := s.allInSync(shopVolume, 3)
	s.ctl("volume", "backup", shopVolume, "--new-repository") // the directory is each machine's own
	s.ctl("volume", "check", shopVolume)
	s.must(primary, "sh", "-c", "rm -r /var/lib/shop/*")
	if left := s.stored(s.at, ""); len(left) > 0 {
		s.Fatalf("%d orders have outlasted their deletion", len(left))
	}
	s.ctl("volume", "restore", shopVolume, "--from-backup", "--replace", "--stop")
	s.hasAllOrders("a restore")
	s.during("new orders", func(string) {})
}
