package replication

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

const pausingStore = `name: till
services:
  store:
    image: store
    restart: always
    command: /store files /data
    volumes: ["data:/data"]
    x-cluster:
      RoutePort: 8080
      Route:
        - till.example.test
        - till.example.test/admin
        - till.example.test/paid confirm-get=yes
        - till.example.test/search confirm=no
volumes:
  data:
    x-cluster: {Copies: 2}
`

// TestWritesPauseWithoutAStandby turns off the second of two machines, under routes that wait by default.
func TestWritesPauseWithoutAStandby(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "pause", Machines: 2})).With("", "m1")
	busybox, err := lab.Busybox(c.Context())
	c.Check(err)
	workloads.PushStore(c, busybox)
	c.Ctl("ingress", "enable")
	c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": pausingStore}))
	store := workloads.StoreAt(c, "till")
	store.Stored("m1", "")
	v := website.Visit(c, cluster.PublicAddress("m1"), false)
	answers := func(status int, method, path, order string) {
		t.Helper()
		request, err := http.NewRequest(method, store.URL+path, strings.NewReader(order))
		c.Check(err)
		answer, err := v.Client.Do(request)
		c.Check(err)
		answer.Body.Close()
		if retry := answer.Header.Get("Retry-After"); answer.StatusCode != status || (retry != "") != (status == 503) {
			t.Fatalf("%s /%s: %s, Retry-After %q; want %d\n%s", method, path, answer.Status, retry, status, c.Try("status"))
		}
	}
	says := func(command, words string) {
		t.Helper()
		c.Eventually(command+" says: "+words, cluster.Soon, func() (string, bool) {
			said := c.Try(strings.Fields(command)...).String()
			return said, strings.Contains(strings.Join(strings.Fields(said), " "), words)
		})
	}
	answers(200, "POST", "", "before")
	answers(200, "GET", "paid", "")
	storage.InSync(c, store.Volume())
	in := diagnosis.NewInbox(c)
	c.Ctl("notify", "add", "phone", in.URL+"phone")
	says("routes --fields name,confirm", "till.example.test/admin always till.example.test/paid always+get")
	says("simulate --lose m2", "Site till.example.test/admin would take no writes")
	for _, verb := range []string{"reboot", "drain", "remove --force"} {
		says("machine "+verb+" --dry-run m2", "without m2, writes to volume till_data pause")
	}

	c.CutPower("m2")
	says("status", "pauses the writes of its routes: its standby on m2")
	answers(503, "POST", "", "refused")
	waited := time.Now()
	answers(503, "POST", "admin", "inherited")
	answers(503, "GET", "paid", "")
	if took := time.Since(waited); took > 10*time.Second {
		t.Errorf("in a long pause, two refusals took %v", took)
	}
	answers(200, "GET", "", "")
	answers(200, "POST", "search", "exempt")
	says("status", "till.example.test/paid take no writes: its standby on m2 is out of reach")
	in.With(c, "phone", "its standby on m2")
	if controlplane.Metrics(c, "m1")[`clusterd_volume_confirm_paused{volume="till_data"}`] != 1 {
		t.Error("no metric shows the pause")
	}

	c.PowerOn("m2")
	says("status", "all is well")
	answers(200, "POST", "admin", "after")
	if got := slices.Sorted(slices.Values(store.Stored("m1", ""))); strings.Join(got, " ") != "after before exempt" {
		t.Errorf("the store has the orders %q", got)
	}
}
