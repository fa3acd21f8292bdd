package forecast

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestPortsOfOtherUnitsCostStandbys(t *testing.T) {
	const shop = "shop Volume=shop:/d PublishPort=8080:80 "
	const blog = "; blog/blog Volume=blog:/d "
	const lacks = "!shop can have only 2 of 3 copies, since a standby needs port 8080/tcp, which is also that of blog.service"
	check(t, []row{
		{name: "both are new", after: shop + "Copies=3" + blog + "PublishPort=8080:80", want: lacks},
		{
			name:   "the other unit is new",
			before: shop + "Copies=3", after: shop + "Copies=3" + blog + "PublishPort=8080:80", want: lacks,
		},
		{name: "another port", after: shop + "Copies=3" + blog + "PublishPort=8081:80"},
		{name: "a machine is left", after: shop + "Copies=2" + blog + "PublishPort=8080:80"},
	})
}

func TestRoutedPortsOfPlainServicesCostStandbys(t *testing.T) {
	const text = "[Service]\nExecStart=/bin/NAME\nStateDirectory=NAME\n[X-Cluster]\nRoute=NAME.test port=80\nCopies=2\n"
	var both []Unit
	for _, name := range []string{"shop", "blog"} {
		file, err := unit.Parse(name+".service", []byte(strings.ReplaceAll(text, "NAME", name)))
		if err != nil {
			t.Fatal(err)
		}
		both = append(both, *UnitOf(unit.Name(name+".service"), file))
	}
	got := said(Change{Before: both[:1], After: both, Pools: 2})
	for _, volume := range []string{"state.shop", "state.blog"} {
		if !strings.Contains(got, "!"+volume+" can have only 1 of 2 copies") {
			t.Errorf("no warning for %s in %q", volume, got)
		}
	}
}
