package ownership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestDeployerTakesNoForeignDNSName(t *testing.T) {
	open := viewOf(t, nil)
	isolated := viewOf(t, []registry.Op{{Key: registry.GrantKey("dev"), Value: registry.Encode(&registry.Grant{Isolated: true})}})
	for _, c := range []struct {
		name        unit.Name
		more, takes string
	}{
		{"nas.service", "", "nas"},
		{"NAS.service", "", "nas"},
		{"devices.service", "", "devices"},
		{"org@example.service", "", "org"},
		{"dev@go.service", "", "go.dev"},
		{"dev-a@go.service", "Name=dev", "go.dev"},
		{"dev-web.service", "Name=nas", "nas"},
		{"dev.service", "", ""},
		{"dev@2.service", "", ""},
		{"dev-nas.service", "AppliedAs=dev", ""},
		{"dev_nas@blue.service", "", ""},
		{"dev-web.service", "Name=dev-nas", ""},
	} {
		m := Member{c.name, "dev", []byte("[Container]\nImage=x\nUserNS=auto\nNetwork=none\n[X-Cluster]\n" + c.more + "\n")}
		warner := New(open, []Member{m})
		if refused := warner.Judge(m, nil); len(refused) > 0 {
			t.Errorf("%s is refused without isolation: %v", c.name, refused)
		}
		for _, said := range []string{fmt.Sprint(warner.Warnings()), fmt.Sprint(New(isolated, []Member{m}).Judge(m, nil))} {
			if strings.Contains(said, "hide an external host") != (c.takes != "") {
				t.Errorf("%s %s: %s; want it to take %q", c.name, c.more, said, c.takes)
			}
		}
	}
}
