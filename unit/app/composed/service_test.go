package composed

import (
	"reflect"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestSectionIsReadAndRestartsNothing(t *testing.T) {
	parse := func(section string) *unit.File {
		f, err := unit.Parse("app.service", []byte("[Unit]\nAfter=db.service\nBefore=web.service\n"+section+"\n[Service]\nExecStart=/bin/app\n"))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	after := []unit.Name{"db.service"}
	for keys, want := range map[string]Service{
		"Retries=3":                                  {},
		"Service=app\nRetries=-1":                    {Name: "app", After: after},
		"Service=app\nRetries=99999999999":           {Name: "app", After: after, Retries: RetriesMax},
		"Service=app\nAwaitsHealth=db\nOptional=yes": {Name: "app", After: after, AwaitsHealth: []string{"db"}, Optional: true},
	} {
		f := parse("[X-Compose]\n" + keys)
		if got := Read("app.service", f); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", keys, got, want)
		}
		if !f.SameOnMachine(parse("")) {
			t.Errorf("%q restarts the unit", keys)
		}
	}
}
