package forecast

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry/volume/group"
)

func TestCoverages(t *testing.T) {
	for _, tt := range []struct{ name, units, set, want string }{
		{"no data", "", "shop", "{[] []}"},
		{"a database of the application", "db Volume=pg:/d Copies=2; web Volume=up:/u", "shop", "{[pg] [up]}"},
		{"no standby", "db Volume=pg:/d Copies=1", "shop", "{[] [pg]}"},
		{"another set's", "blog/db Volume=pg:/d Copies=2", "shop", "{[] []}"},
		{"another set's on its machine", "blog/db Volume=pg:/d Copies=2; web MachineOf=db.service", "shop", "{[] []}"},
		{"copies from its group", "db Volume=pg:/d Copies=2; web Volume=up:/u MachineOf=db.service", "shop", "{[pg up] []}"},
		{"a .volume file", "pg-volume Copies=2; db Volume=pg.volume:/d", "shop", "{[systemd-pg] []}"},
		{"no set, and its own group", "/db Volume=pg:/d Copies=2; /web MachineOf=db.service", "", "{[pg] []}"},
		{"no set, and no tie", "/db Volume=pg:/d Copies=2; /web Volume=up:/u", "", "{[] [up]}"},
	} {
		c := surveyOf(units(t, tt.units)).coverageOf(group.Application{Unit: "web.service", Set: tt.set})
		if got := fmt.Sprintf("{%v %v}", c.replicated, c.plain); got != tt.want {
			t.Errorf("%s: got %v, want %s", tt.name, got, tt.want)
		}
	}
}
