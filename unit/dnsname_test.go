package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestContainerNamesAndPorts(t *testing.T) {
	for _, test := range []struct {
		command, names string
		unpublished    bool
	}{
		{"/bin/web", "map[]", false},
		{"nsrun run --name db img", "map[]", true},
		{"docker run --net=host --name db img", "map[]", false},
		{"nsrun run --pod=shop.pod img", "map[]", false},
		{"nsrun run $OPTIONS img", "map[]", false},
		{"nsrun run -P --network a --name %p-%i -h Box --net-alias db.example.org img --name no", "map[a:[web-1 box db.example.org]]", false},
		{"podman run --network a:ip=10.0.0.9,alias=x --network b.network --network-alias y -h mail.example.org img", "map[a:[y x] b.network:[y]]", true},
	} {
		f, err := Parse("web@1.service", []byte("[Service]\nExecStart="+test.command+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if names := fmt.Sprint(f.NetworkNames("web@1.service")); names != test.names || f.Unpublished() != test.unpublished {
			t.Errorf("%s: names %s, unpublished %v", test.command, names, f.Unpublished())
		}
	}
}

func TestNameless(t *testing.T) {
	for _, test := range []struct {
		name Name
		text string
		want bool
	}{
		{"My_App.service", "", false},
		{"shop.api.timer", "", false},
		{"shop.api.service", "[X-Cluster]\nName=api\n", false},
		{"shop.api.service", "", true},
		{"a:b@.service", "", true},
		{Name(strings.Repeat("a", 64) + ".service"), "", true},
	} {
		f, err := Parse(string(test.name), []byte("[Unit]\nDescription=x\n"+test.text))
		if err != nil {
			t.Fatal(err)
		}
		if warning, got := f.Nameless(test.name); got != test.want {
			t.Errorf("%s: %v, %s", test.name, got, warning)
		}
	}
}
