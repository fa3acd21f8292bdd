package notify

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/registry/receiver/delivery"
)

const (
	// textBytesMax leaves room for a title in Discord's 2,000 characters.
	textBytesMax = 1500
	// lineBytesMax bounds a problem, and its fix.
	lineBytesMax = 250
	// listedMax is how many new problems a message lists, and how many that are over.
	listedMax = 8
)

// message puts the news in words.
func (n news) message(cluster string) delivery.Message {
	var fresh, over []string
	for _, f := range n.fresh {
		fresh = append(fresh, line(f.About+" "+f.What, lineBytesMax)+"\n  "+line(f.Next, lineBytesMax))
	}
	for _, notice := range n.over {
		if notice.Owed {
			over = append(over, "Over, before you could be told: "+notice.Text)
		} else {
			over = append(over, "Over: "+notice.Text)
		}
	}
	m := delivery.Message{Cluster: cluster, New: len(fresh), Over: len(over), Open: len(n.ifSent)}
	switch {
	case m.New == 1:
		m.Title = titleWord(n.fresh[0].About) + " needs attention"
	case m.New > 1:
		m.Title = fmt.Sprintf("%s and %d more need attention", titleWord(n.fresh[0].About), m.New-1)
	case m.Over == 1:
		m.Title = "1 problem is over"
	default:
		m.Title = fmt.Sprintf("%d problems are over", m.Over)
	}
	m.Title = "clusterd: " + m.Title
	footer := fmt.Sprintf("Open problems in cluster %.8s: %d", cluster, m.Open)
	room := textBytesMax - len(footer)
	m.Text = listed(fresh, room-min(len(over), 2)*lineBytesMax)
	m.Text += listed(over, room-len(m.Text)) + footer
	return m
}

// listed returns a paragraph with the first entries, and counts those that don't fit.
func listed(entries []string, room int) string {
	const countBytes = len("and 1000000 more\n\n")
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
		if c <= unicode.MaxASCII && (unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune(" ._@:/-", c)) {
			return c
		}
		return '_'
	}, name)
	return name[:min(len(name), 60)]
}
