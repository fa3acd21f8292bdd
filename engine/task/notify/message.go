package notify

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/status/attention"
)

const (
	// textBytesMax leaves room for a title in Discord's 2,000 characters.
	textBytesMax = 1500
	// lineBytesMax bounds a problem, and its fix.
	lineBytesMax = 250
	// listedMax is how many new problems a message lists, and how many that are over.
	listedMax = 8
	// effectsMax is how many consequences it lists under one cause.
	effectsMax = 3
	// countBytes is the room for the line that counts what is not listed.
	countBytes = len("and 1000000 more\n\n")
)

// message puts the news in words.
func (n news) message(cluster string) delivery.Message {
	var problems []attention.Problem
	for _, f := range n.fresh {
		problems = append(problems, f.Problem)
	}
	groups := attention.Groups(problems, effectsMax)
	var over []string
	for _, notice := range n.over {
		if notice.Owed {
			over = append(over, "Over, before you could be told: "+notice.Text)
		} else {
			over = append(over, "Over: "+notice.Text)
		}
	}
	m := delivery.Message{Cluster: cluster, New: len(n.fresh), Over: len(over), Open: len(n.ifSent)}
	switch {
	case m.New > 0:
		m.Title = titleOf(groups)
	case m.Over == 1:
		m.Title = "1 problem is over"
	default:
		m.Title = fmt.Sprintf("%d problems are over", m.Over)
	}
	m.Title = "clusterd: " + m.Title
	footer := fmt.Sprintf("Open problems in cluster %.8s: %d", cluster, n.openGroups())
	room := textBytesMax - len(footer)
	m.Text = describe(groups, room-min(len(over), 2)*lineBytesMax)
	m.Text += listed(over, room-len(m.Text)) + footer
	return m
}

// openGroups counts the open problems as status does: a cause and its consequences are one.
func (n news) openGroups() int {
	unmatched := map[uint64]bool{}
	for _, notice := range n.ifSent {
		unmatched[notice.Subject] = true
	}
	var open []attention.Problem
	for _, f := range n.all {
		if unmatched[f.subject] {
			open = append(open, f.Problem)
			delete(unmatched, f.subject)
		}
	}
	return len(attention.Groups(open, 0)) + len(unmatched)
}

func titleOf(groups []attention.Group) string {
	first := groups[0]
	switch {
	case first.Outage:
		state, why, _ := strings.Cut(first.What, ": ")
		why, _, _ = strings.Cut(why, ": ")
		return titleWord(first.About) + " " + titleWord(state) + ": " + titleWord(why)
	case len(groups) == 1:
		return titleWord(first.About) + " needs attention"
	}
	return fmt.Sprintf("%s and %d more need attention", titleWord(first.About), len(groups)-1)
}

// describe lists the outages, and then the other problems. These have their consequences under them, if
// all of that fits.
func describe(groups []attention.Group, room int) string {
	outages, others := attention.CutOutages(groups)
	const oneEntry = 2*lineBytesMax + 2*countBytes
	text := listed(entriesOf(outages, 0), max(room/2, oneEntry))
	room -= len(text)
	effects := effectsMax
	for effects > 0 && len(strings.Join(entriesOf(others, effects), "\n"))+countBytes >= room {
		effects--
	}
	return text + listed(entriesOf(others, effects), room)
}

// entriesOf puts each group in words, with at most that many effects.
func entriesOf(groups []attention.Group, effects int) (entries []string) {
	for _, g := range groups {
		entry := line(g.About+" "+g.What, lineBytesMax) + "\n  " + adviceLine(g.Next)
		shown := g.Effects[:min(effects, len(g.Effects))]
		for _, e := range shown {
			entry += "\n  - " + line(e.About+" "+e.What, noticeBytesMax)
			if hasRemedy := e.Bad && e.Unit == ""; hasRemedy {
				entry += "\n    " + adviceLine(e.Next)
			}
		}
		if more := g.More + len(g.Effects) - len(shown); more > 0 {
			entry += fmt.Sprintf("\n  - and %d more", more)
		}
		entries = append(entries, entry)
	}
	return entries
}

// listed returns a paragraph with the first entries, and counts those that don't fit.
func listed(entries []string, room int) string {
	text := ""
	for i, entry := range entries {
		if i == listedMax || len(text)+len(entry)+1+countBytes > room {
			return fmt.Sprintf("%sand %d more\n\n", text, len(entries)-i)
		}
		text += entry + "\n"
	}
	if text == "" {
		return ""
	}
	return text + "\n"
}

// adviceLine cuts long advice between its steps, so that no half of a command is left.
func adviceLine(next string) string {
	const rest = "; the rest is in clusterctl status"
	if len(next) > lineBytesMax {
		if end := strings.LastIndex(next[:lineBytesMax-len(rest)], "; "); end > 0 {
			next = next[:end] + rest
		}
	}
	return line(next, lineBytesMax)
}

// line makes one printable line of a user's text.
func line(text string, bytesMax int) string {
	text = strings.Map(func(c rune) rune {
		if unicode.IsPrint(c) {
			return c
		}
		return ' '
	}, text)
	if len(text) <= bytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:bytesMax-len("…")], "") + "…"
}

// titleWord makes a name fit for a header of HTTP or mail.
func titleWord(name string) string {
	name = strings.Map(func(c rune) rune {
		harmless := unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune(" ._@:/-,*'", c)
		if c <= unicode.MaxASCII && harmless {
			return c
		}
		return '_'
	}, name)
	return name[:min(len(name), 60)]
}
