package names

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
)

func TestClosedCopyReservesAllShortNames(t *testing.T) {
	for isClosed, want := range map[bool][]string{
		true:  {"db web", "cache db web", "db web", "web"},
		false: {"web", "web", "web", "web"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := listening(t, "set:s")
			expect := func(when, want string) {
				t.Helper()
				if got := strings.Join(l.heard().Aliases, " "); got != want {
					t.Errorf("closed=%v, %s: the set reserves %q, want %q", isClosed, when, got, want)
				}
			}
			l.release("shop", "", nil, "db.service", "shop-mail.service")
			l.release("s", ofStaging, []string{"web"}, "s-web@.service")
			l.put(registry.UnitKey("s-web@2.service"), &registry.Unit{}) // as an operator's scale makes it
			l.put(registry.SetKey("s"), &registry.Set{ShortNames: []string{"web"}, ClosedNames: isClosed})
			expect("the sets share no service", want[0])
			l.put(registry.UnitKey("cache.service"), &registry.Unit{})
			expect("a unit comes without a release", want[1])
			l.write(registry.Op{Delete: registry.Single(registry.UnitKey("cache.service"))})
			expect("it goes", want[2])
			l.write(registry.Op{Delete: registry.Single(registry.UnitKey("db.service"))})
			expect("db may be an external host again", want[3])
		})
	}
}
