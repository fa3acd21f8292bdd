package proxy

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

// A proxy that is late finds a restored registry that waits for no report any more.
func TestRestoredTableWaitsForTheReport(t *testing.T) {
	table := func(epoch uint64, guards string) ingress.Table {
		return ingress.Table{Epoch: epoch, GuardEpoch: epoch, Hosts: []ingress.Host{{Name: "shop.test", Routes: []ingress.Route{{Path: "/", Guards: guards}}}}}
	}
	reports, receipts := make(chan ingress.AccessRuleReport), make(chan uint64)
	control := http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !strings.HasSuffix(req.URL.Path, ingress.ReportAccessRulesCall.Path) {
			json.NewEncoder(w).Encode(table(3, ""))
			return
		}
		var report ingress.AccessRuleReport
		json.NewDecoder(req.Body).Decode(&report)
		reports <- report
		if epoch := <-receipts; epoch != 0 {
			json.NewEncoder(w).Encode(ingress.AccessRuleReceipt{Epoch: epoch})
		} else {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	r := newRig(t, func(p *Proxy) {
		p.Relay = (&rig{T: t}).onSocket(control)
		p.update(new(table(1, "password=admins")))
	})
	changed := *r.p.changed.Load()
	for _, receipt := range []uint64{0, 2, 3} { // a failure, another restore in between, and success
		select {
		case report := <-reports:
			if report.Epoch != 1 || len(report.Hosts) != 1 {
				t.Errorf("the report is %v", report)
			}
			receipts <- receipt
		case <-changed:
			t.Fatalf("the table was taken before receipt %d", receipt)
		case <-time.After(timeout):
			t.Fatal("no report")
		}
	}
	select {
	case <-changed:
	case <-time.After(timeout):
		t.Fatal("the table is not taken after the report")
	}
}
