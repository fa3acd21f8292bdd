package journalcmd

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

func TestEventsInWords(t *testing.T) {
	about := &eventQuery{hosts: map[string]string{string(apitest.M1): "m1", string(apitest.M2): "m2"}}
	for _, c := range []struct{ entry, want string }{
		{`"CLUSTERD_EVENT":"moved","CLUSTERD_UNIT":"web.service","CLUSTERD_MACHINE":"` + string(apitest.M2) + `","CLUSTERD_LEAVES":"` + string(apitest.M1) + `","CLUSTERD_REASON":"m1 is dead","MESSAGE":"unit moved unit=web.service"`,
			"web moved from m1 to m2: m1 is dead"},
		{`"CLUSTERD_EVENT":"failed","CLUSTERD_UNIT":"web.service","CLUSTERD_MACHINE":"` + string(apitest.M2) + `","CLUSTERD_REASON":"exit status 3","MESSAGE":"unit failed"`,
			"web failed on m2: exit status 3"},
		{`"CLUSTERD_EVENT":"machine","CLUSTERD_MACHINE":"` + string(apitest.M1) + `","CLUSTERD_HOSTNAME":"m1","CLUSTERD_STATE":"is dead","MESSAGE":"machine judged machine=x state=\"is dead\""`, "m1 is dead"},
		{`"CLUSTERD_EVENT":"machine","MESSAGE":"enough machines are back: units may move again missing=1"`, "cluster enough machines are back: units may move again"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_UNIT":"web.service","CLUSTERD_WHO":"anna","CLUSTERD_WHY":"too loud","MESSAGE":"unit changed unit=web.service target=loaded who=anna role=admin from=local uid=0 why=\"too loud\" event=change"`,
			"web changed, to be loaded; by anna: too loud"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_MACHINE":"m2","CLUSTERD_WHO":"anna","MESSAGE":"machine settings changed machine=m2 change=\"drain, cordon\" who=anna event=change"`,
			"m2 settings changed, drain, cordon; by anna"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_UNIT":"db.service","CLUSTERD_MACHINE":"` + string(apitest.M1) + `","CLUSTERD_WHO":"anna","MESSAGE":"program run machine=` + string(apitest.M1) + ` command=psql unit=db.service"`,
			"db program run on m1, command psql; by anna"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_MACHINE":"m2","CLUSTERD_WHO":"anna","MESSAGE":` + strconv.Quote("program run command="+strconv.Quote(`sh -c 'tr "\0" a'`)),
			`m2 program run, command sh -c 'tr "\0" a'; by anna`},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_UNIT":"db.service","CLUSTERD_MACHINE":"m2","CLUSTERD_WHO":"anna","MESSAGE":"move asked for unit=db.service machine=m2"`,
			"db move asked for to m2; by anna"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_MACHINE":"` + string(apitest.M1) + `","CLUSTERD_WHO":"anna","MESSAGE":"volume copied volume=notes machine=` + string(apitest.M1) + ` to=` + string(apitest.M2) + `"`,
			"m1 volume copied, volume notes, to m2; by anna"},
		{`"CLUSTERD_EVENT":"change","CLUSTERD_WHO":"anna","MESSAGE":"volume backed up volume=rows take-over=true"`, "cluster volume backed up, volume rows, take-over true; by anna"},
	} {
		e, err := api.ParseJournalEntry([]byte(`{"__REALTIME_TIMESTAMP":"1",` + c.entry + `}`))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(string(about.line(eventOf(e)))[len(time.Stamp):]); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

// What doesn't fit on a line goes on under its beginning; a word stays whole.
func TestFold(t *testing.T) {
	for _, tt := range []struct {
		text, want string
	}{
		{"it is short", "it is short"},
		{"placed on m1: least loaded", "placed on m1:\n  least loaded"},
		{"a-word-that-is-longer-than-a-line stays whole", "a-word-that-is-longer-than-a-line\n  stays whole"},
	} {
		if got := fold(tt.text, 13, 15, 2); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.text, got, tt.want)
		}
	}
}
