package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/attention"
)

const (
	// noticesMax is how many problems a record holds. Half of that is for units, so that these
	// leave room for the death of a machine. The rest counts as one more problem.
	noticesMax = 2000
	// noticeBytesMax is how much of a problem's text is recorded.
	noticeBytesMax = 160
	// kindMuted replaces the kind of a notice during a mute, so that its problem is told again afterwards.
	kindMuted = 0
)

// news is what a receiver has to be told.
type news struct {
	fresh []finding          // have appeared or changed
	over  []*registry.Notice // have ended
	all   []finding          // also those that are no news
	// What the receiver knows if the message arrives, and if it doesn't.
	ifSent, ifFailed []*registry.Notice
}

// decide returns the news for the receiver of that name, which knows these notices; false if no
// message is due.
func decide(t tracker, name string, notices []*registry.Notice) (n news, due bool) {
	known := map[uint64]*registry.Notice{}
	for _, notice := range notices {
		known[notice.Subject] = notice
	}
	findings := slices.DeleteFunc(t.sorted(), func(f finding) bool { return f.Subject == attention.ReceiverSubject(name) })
	troubled, taken := map[uint64]bool{}, map[uint64]bool{}
	var newest, ripe time.Time
	for _, f := range bounded(findings, known) {
		if troubled[f.subject] = true; taken[f.subject] || !isNews(t, f, known[f.subject]) {
			continue
		}
		n.fresh, taken[f.subject] = append(n.fresh, f), true
		if f.first.After(newest) {
			newest = f.first
		}
		if ripe.IsZero() || f.ripe().Before(ripe) {
			ripe = f.ripe()
		}
		due = due || f.Urgent || known[f.subject].GetOwed()
	}
	for _, notice := range notices {
		isAbsent := t.sure() && !troubled[notice.Subject] && !t.undecided[notice.Subject]
		if isAbsent && !isHiddenByFailure(notice, findings) {
			n.over = append(n.over, notice)
		}
	}
	slices.SortFunc(n.over, func(a, b *registry.Notice) int { return cmp.Or(rankOf(a)-rankOf(b), cmp.Compare(a.Text, b.Text)) })
	gathered := t.now.Sub(newest) >= quietTime || t.now.Sub(ripe) >= gatherMax
	if due = due || len(n.fresh) > 0 && !t.now.Before(ripe) && gathered; !due {
		n.fresh = nil
	}
	n.fresh, n.all = withoutEarlyWarnings(n.fresh, known, t.now), findings
	n.ifSent, n.ifFailed = n.applied(known, true), n.applied(known, false)
	return n, due || len(n.over) > 0 && !moreAreEnding(t, findings, known)
}

// isHiddenByFailure reports whether a warning is about a volume that has failed. Without a working
// holder, status can't judge the standbys, so the warning's absence is no good news.
func isHiddenByFailure(notice *registry.Notice, findings []finding) bool {
	return !notice.Bad && slices.ContainsFunc(findings, func(f finding) bool {
		return f.Bad && len(f.Users) > 0 && notice.About == hash(f.About)
	})
}

// rankOf sorts the problems that are over: outages first, and consequences last.
func rankOf(notice *registry.Notice) int {
	switch {
	case notice.Outage:
		return 0
	case notice.Effect:
		return 2
	}
	return 1
}

// withoutEarlyWarnings keeps warnings that may yet end by themselves out of the message about a failure,
// unless they are its causes or consequences. Once one warning has lasted, the others go with it.
func withoutEarlyWarnings(fresh []finding, known map[uint64]*registry.Notice, now time.Time) []finding {
	subjects, causes := map[string]bool{}, map[string]bool{}
	for _, f := range fresh {
		if !f.Bad && !now.Before(f.ripe()) {
			return fresh
		}
		subjects[f.Subject], causes[f.Cause] = true, true
	}
	return slices.DeleteFunc(fresh, func(f finding) bool {
		isLinked := subjects[f.Cause] || causes[f.Subject]
		return !f.Bad && !isLinked && known[f.subject] == nil
	})
}

// isNews reports whether to tell of a finding, given the notice about its subject, which may be nil.
func isNews(t tracker, f finding, notice *registry.Notice) bool {
	switch {
	case !f.last.Equal(t.now):
		return false
	case notice == nil, notice.Kind == kindMuted, f.Bad && !notice.Bad:
		return true
	case notice.Kind == f.kind:
		return notice.Owed
	}
	// It has changed without getting worse. That must last, or a unit that alternates would never be quiet.
	_, lingers := t.findings[identity{notice.Subject, notice.Kind}]
	return t.sure() && !lingers && !t.now.Before(f.ripe())
}

// moreAreEnding reports whether known problems will soon be over too. Their ends then share a message.
func moreAreEnding(t tracker, findings []finding, known map[uint64]*registry.Notice) bool {
	lastSeen := map[uint64]time.Time{}
	for _, f := range findings {
		if known[f.subject] != nil && f.last.After(lastSeen[f.subject]) {
			lastSeen[f.subject] = f.last
		}
	}
	for _, last := range lastSeen {
		if t.now.Sub(last) >= clearTime-quietTime {
			return true
		}
	}
	return false
}

// bounded replaces the findings for which the record has no room by one that counts them.
func bounded(findings []finding, known map[uint64]*registry.Notice) (kept []finding) {
	count, left := len(known), 0
	var rest finding
	for _, f := range findings {
		if known[f.subject] != nil {
			kept = append(kept, f)
		} else if count < noticesMax/2 || f.Unit == "" && count < noticesMax-1 {
			kept, count = append(kept, f), count+1
		} else if left++; f.last.After(rest.last) {
			rest = f
		}
	}
	if left == 0 {
		return kept
	}
	rest.Problem = attention.Problem{About: "cluster", What: fmt.Sprintf("has %d more problems", left), Next: "clusterctl status", Subject: "more", Bad: rest.Bad}
	rest.identity = identityOf(rest.Problem)
	return append(kept, rest)
}

// applied returns the notices after an attempt to send the news. A problem stays owed even if it
// ends before the receiver is back.
func (n news) applied(known map[uint64]*registry.Notice, sent bool) []*registry.Notice {
	after := maps.Clone(known)
	for _, f := range n.fresh {
		if old := known[f.subject]; sent || !old.GetOwed() || old.Kind != f.kind { // or each attempt would be a write
			after[f.subject] = &registry.Notice{Subject: f.subject, Kind: f.kind, Bad: f.Bad, Text: line(f.About+" "+f.What, noticeBytesMax), Owed: !sent,
				About:  hash(f.About),
				Outage: f.Outage, Effect: f.Cause != ""}
		}
	}
	for _, notice := range n.over {
		if sent {
			delete(after, notice.Subject)
		}
	}
	return slices.SortedFunc(maps.Values(after), func(a, b *registry.Notice) int { return cmp.Compare(a.Subject, b.Subject) })
}
