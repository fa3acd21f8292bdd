package web

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/unit"
)

const (
	// linesMax is how many lines of a journal the page shows.
	linesMax = 500
	// lineMax is how many characters of a line are shown.
	lineMax = 2000
	// linesPause gathers the lines of a busy unit, and journalPause is the wait after an error.
	linesPause, journalPause = 100 * time.Millisecond, 3 * time.Second
)

// lines is an event with news of a journal.
type lines struct {
	// Fresh says that they replace all earlier ones. Each connection begins so, and no line is shown twice.
	Fresh bool   `json:"fresh,omitempty"`
	Lines []line `json:"lines"`
	Keep  int    `json:"keep"`
	Note  string `json:"note,omitempty"`
}

type line struct {
	Time     int64  `json:"time"` // in ms since 1970
	Machine  string `json:"machine"`
	Priority string `json:"priority"`
	Text     string `json:"text"`
}

// sendJournal follows the lines of a unit that contain a text, until the visit ends.
func (v *visit) sendJournal(name unit.Name, search string) {
	ask := api.JournalRequest{Units: []string{string(name)}, Lines: linesMax, Follow: !v.once, Show: []string{"MESSAGE", "PRIORITY", "_HOSTNAME"}}
	if search != "" {
		ask.Grep = "(?i)" + regexp.QuoteMeta(search)
	}
	for {
		if v.readJournal(ask); v.once || !backoff.Sleep(v.Context(), journalPause) {
			return
		}
	}
}

func (v *visit) readJournal(ask api.JournalRequest) {
	var mu sync.Mutex
	news := lines{Fresh: true, Keep: linesMax}
	flush := func() {
		mu.Lock()
		batch := news
		news = lines{Keep: linesMax}
		mu.Unlock()
		if batch.Lines = batch.Lines[max(0, len(batch.Lines)-linesMax):]; batch.Fresh || len(batch.Lines) > 0 || batch.Note != "" {
			send(v, "lines", batch)
		}
	}
	ctx, stop := context.WithCancel(v.Context())
	var flushing sync.WaitGroup
	flushing.Go(func() {
		for pause := 3 * linesPause; !v.once && backoff.Sleep(ctx, pause); pause = linesPause { // the first lines come together
			flush()
		}
	})
	for e, err := range v.client.ReadJournal(ctx, ask) {
		mu.Lock()
		switch {
		case err != nil:
			news.Note = err.Error()
		case e.Note != "":
			news.Note = e.Note
		default:
			if news.Lines = append(news.Lines, lineOf(e)); len(news.Lines) == 2*linesMax { // a browser that is slow skips lines
				news.Lines = news.Lines[linesMax:]
			}
		}
		mu.Unlock()
	}
	stop()
	if flushing.Wait(); v.Context().Err() == nil {
		flush()
	}
}

// terminalCodes matches the escape sequences of ECMA-48: those for colours and the cursor, those for
// links and titles, and short ones such as that of tput sgr0.
var terminalCodes = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b]*(\a|\x1b\\)|[ -/]*[0-~])`)
})

func lineOf(e api.JournalEntry) line {
	field := journalcmd.Fields(e)
	text := strings.ReplaceAll(strings.TrimRight(field("MESSAGE"), "\r\n"), "\t", "    ")
	if strings.Contains(text, "\x1b") {
		text = terminalCodes().ReplaceAllString(text, "")
	}
	return line{e.Time.UnixMilli(), cmp.Or(field("_HOSTNAME"), e.Machine.Short()), field("PRIORITY"), output.CutTo(output.PrintableLines(text), lineMax)}
}
