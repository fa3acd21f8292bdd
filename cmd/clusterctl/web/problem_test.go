package web

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func TestEachCommandOfAnAdviceIsSetApart(t *testing.T) {
	for _, want := range []string{
		"save it: <clusterctl volume export a a.tar --snapshot k>; then: <clusterctl volume snapshot a --delete k>",
		"<clusterctl stop db> && <clusterctl start db>",
		"compare them in <clusterctl volume list>, and remove one",
		"start clusterd there; if most are lost: <clusterd recover --help>",
		"<clusterctl history --set 'a; b'>",
		"<clusterctl doctor> names the command",
		"to cancel: <clusterctl unload a>\nor wait",
		"bring it back",
	} {
		got := ""
		for _, part := range adviceOf(strings.NewReplacer("<", "", ">", "").Replace(want)) {
			if got += part.Words; part.Command != "" {
				got += "<" + part.Command + ">"
			}
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestSiteThatIsDownHasALink(t *testing.T) {
	down, _ := attention.Explain(nil, []ingress.Site{{Name: "shop.test/api", NoProxy: true}}, time.Now())
	if got := problemURL(down[0]); got != "/sites/shop.test%2Fapi" {
		t.Errorf("the link is %q", got)
	}
	if got := outagesOf(down); got["shop.test/api"] != "is down" {
		t.Errorf("the outages are %q", got)
	}
}
