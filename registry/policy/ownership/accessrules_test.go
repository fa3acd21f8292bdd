package ownership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// JudgeGuards looks at a few requests. This compares it with trying all of them.
func TestGuardsHoldForEveryRequest(t *testing.T) {
	hosts := []string{"*.s.example", "a.s.example", "b.s.example", "*.a.s.example"}
	paths := []string{"", "/x", "/x/y", "/xy"}
	var requests []route.Route
	for _, host := range []route.Host{"a.s.example", "b.s.example", "c.s.example", "c.a.s.example"} {
		for _, at := range []string{"/", "/x", "/x/z", "/x/y", "/x/y/z", "/xy", "/z"} {
			requests = append(requests, route.Route{Host: host, Path: at})
		}
	}
	outcomes := map[bool]int{}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		nth := func(i int) string { return hosts[i/4] + paths[i%4] }
		g := &registry.Grant{Guards: []string{nth(r.IntN(16)) + " password=admins"}}
		var rules []route.Rule
		var members []Member
		for _, i := range r.Perm(16)[:4] {
			line := nth(i) + strings.Repeat(" password=admins", r.IntN(2))
			parsed, _ := route.ParseLine(strings.Fields(line))
			rules = append(rules, parsed...)
			members = append(members, Member{unit.Name(fmt.Sprintf("u%d.service", i)), "shop", []byte("[X-Cluster]\nRoute=" + line + "\n")})
		}
		isOpen := slices.ContainsFunc(requests, func(request route.Route) bool {
			serving, found := route.Match(rules, request)
			return found && serving.Password == "" && Covers(RequiredGuards(g)[0].Route, request)
		})
		view := viewOf(t, []registry.Op{{Key: registry.GrantKey("shop"), Value: registry.Encode(g)}})
		if refused := New(view, members).JudgeGuards("shop"); isOpen != (len(refused) > 0) {
			t.Fatalf("seed %d: %v under %v: open: %v, refused: %v", seed, rules, g.Guards, isOpen, refused)
		}
		outcomes[isOpen]++
	}
	if min(outcomes[true], outcomes[false]) < 50 {
		t.Errorf("the cases are one-sided: %v", outcomes)
	}
}

func TestWhatAProgramCannotUseDoesNotBlockExec(t *testing.T) {
	view := viewOf(t, []registry.Op{{Key: registry.GrantKey("shop"), Value: registry.Encode(&registry.Grant{Isolated: true, Hosts: []string{"a.example"}})}})
	for lines, want := range map[string]int{
		"[X-Cluster]\nCopies=2\nBackup=daily\nDataMax=1G": 0,
		"[X-Cluster]\nRoute=a.example password=admins":    0,
		"Secret=backup":    1,
		"Volume=/srv:/srv": 1,
	} {
		text := "[Container]\nImage=busybox\nUserNS=auto\nVolume=data:/d\n" + lines + "\n"
		if got := JudgeRunning(view, Member{"db.service", "shop", []byte(text)}); len(got) != want {
			t.Errorf("%s: got %v, want %d refusals", lines, got, want)
		}
	}
}
