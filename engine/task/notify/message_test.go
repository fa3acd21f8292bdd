package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func afterDeath(problems ...attention.Problem) (n news) {
	dead := attention.Problem{About: "m1", What: "dead", Next: "bring it back", Machine: "m1", Subject: "m1", Bad: true, Absent: true}
	for _, p := range append([]attention.Problem{dead}, problems...) {
		n.fresh = append(n.fresh, finding{Problem: p})
	}
	return n
}

func TestMessageBeginsWithTheOutage(t *testing.T) {
	image := attention.Problem{About: "image shop", What: "has 1 of 2 copies", Cause: "m1"}
	m := afterDeath(image, image, image,
		attention.Problem{About: "volume wiki", What: "is lost", Next: "clusterctl restore wiki", Cause: "m1", Bad: true},
		attention.Problem{About: "db", What: "pending", Next: "clusterctl explain db", Unit: "db.service", Cause: "m1", Bad: true},
		attention.Problem{About: "shop.example.org", What: "is down: m1 is dead, and has its data", Next: "clusterctl restore --set shop", Bad: true, Outage: true},
	).message("c")
	const want = `clusterd: shop.example.org is down: m1 is dead, and has its data
shop.example.org is down: m1 is dead, and has its data
  clusterctl restore --set shop

m1 dead
  bring it back
  - volume wiki is lost
    clusterctl restore wiki
  - db pending
  - image shop has 1 of 2 copies
  - and 2 more

Open`
	if got := m.Title + "\n" + m.Text; !strings.HasPrefix(got, want) || m.New != 7 {
		t.Errorf("%d new problems:\n%s", m.New, got)
	}
}

func TestManyOutagesLeaveRoomForTheirCause(t *testing.T) {
	for size := range 2 * lineBytesMax {
		var problems []attention.Problem
		long := strings.Repeat("x", size)
		for i := range 12 {
			problems = append(problems, attention.Problem{About: "site", What: "is down: " + long, Next: fmt.Sprint(i, long), Bad: true, Outage: true},
				attention.Problem{About: "volume", What: long, Next: long, Bad: true, Cause: "m1"})
		}
		n := afterDeath(problems...)
		for range size % 4 {
			n.over = append(n.over, &registry.Notice{Text: line(long, noticeBytesMax)})
		}
		if text := n.message("c").Text; len(text) > textBytesMax || !strings.HasPrefix(text, "site is down") || !strings.Contains(text, "m1 dead") {
			t.Fatalf("%d bytes:\n%s", len(text), text)
		}
	}
}

func TestFooterCountsAsStatusDoes(t *testing.T) {
	problems := []attention.Problem{
		{Subject: "m1", Machine: "m1", Bad: true, Absent: true},
		{Subject: "db", Cause: "m1", Bad: true},
		{Subject: "web", Cause: "db", Bad: true},
		{Subject: "job", Cause: "a problem that is over", Bad: true},
	}
	now := time.Unix(1e9, 0)
	n, _ := decide(tracker{}.after(problems, now).after(problems, now.Add(quietTime)), "phone", nil)
	if m := n.message("c"); !strings.HasSuffix(m.Text, "cluster c: 2") || m.Open != 4 {
		t.Errorf("%d are open:\n%s", m.Open, m.Text)
	}
}
