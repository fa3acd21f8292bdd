package surge_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/surge"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

const member = "[Container]\nImage=web\nNetwork=shop.network\n"

func load(t *testing.T, name unit.Name, src []byte) *container.Loaded {
	t.Helper()
	loaded, err := container.Load(name, src)
	if err != nil {
		t.Fatalf("%v\n%s", err, src)
	}
	return loaded
}

func TestDerive(t *testing.T) {
	conf := []bundle.File{{Path: "web.conf", Mode: 0o644, Hash: unit.HashOf(nil)}}
	for _, c := range []struct {
		what       string
		name       unit.Name
		text       string
		has, lacks []string // in what systemd gets
	}{
		{"specifiers keep their meaning", "my-web@1.service", member + "Exec=serve %n %N %p %P %i 100%%n\n",
			[]string{"my-web@%i.service", "my/web", "100%%n", "--name=cluster-standin-systemd-my-web_1"}, nil},
		{"ContainerName= is renamed", "web.service", member + "ContainerName=front\nHostName=www\n[X-Cluster]\nName=shop\n",
			[]string{"--name=cluster-standin-front", "stop cluster-standin-front", "--hostname=www"}, []string{"--name=front"}},
		{"a renamed set keeps its names", "a-web.service", member + "ContainerName=a-front\n[X-Cluster]\nAppliedAs=a\n",
			[]string{"--network-alias=a-front", "AppliedAs=a"}, nil},
		{"commands act on its own container", "web.service", "[Service]\nExecStartPre=-docker rm -f %N\n" +
			"ExecStart=docker run --name web --network=shop.network web web\nExecStop=nsrun stop --unit %n\nExecStopPost=docker stop web\n",
			[]string{"rm -f cluster-standin-web", "--name cluster-standin-web --network=shop.network web web", "--unit %n", "stop cluster-standin-web"}, nil},
		{"its end concerns no other unit", "web.service", "[Unit]\nOnFailure=mail.service\nFailureAction=reboot\n" + member + "[Install]\nWantedBy=app.target\n",
			nil, []string{"mail.service", "reboot", "app.target"}},
		{"bundled files come along", "web.service", string(bundle.Append([]byte(member+"Volume=./%N.conf:/conf:ro\n"), conf)),
			[]string{bundle.Dir}, nil},
		{"a plain service joins with the same names", "web.service", "[Service]\nExecStart=/bin/serve %N\n[X-Cluster]\nNetwork=shop.network\n",
			[]string{"/bin/serve web"}, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			derived, err := surge.Derive(c.name, []byte(c.text))
			if err != nil {
				t.Fatal(err)
			}
			own, in := load(t, c.name, []byte(c.text)), load(t, c.name.StandIn(), derived)
			if want, got := own.File.Memberships(c.name), in.File.Memberships(c.name.StandIn()); len(want) == 0 || !reflect.DeepEqual(got, want) {
				t.Errorf("its names are %v, and the unit's %v", got, want)
			}
			for i, part := range append(c.has, c.lacks...) {
				if want := i < len(c.has); strings.Contains(string(in.Text), part) != want {
					t.Errorf("want %q in it: %t\n%s", part, want, in.Text)
				}
			}
		})
	}
}

func TestDeriveRefuses(t *testing.T) {
	for text, want := range map[string]string{
		member + "PublishPort=80:80\n":                                    "the machine's port 80/tcp",
		member + "PublishPort=${PORT}:80\n":                               "a variable names",
		member + "IP=10.0.0.9\n":                                          "--ip",
		member + "ContainerName=${NAME}\n":                                "only its machine knows",
		member + "[Service]\nRuntimeDirectory=web\n":                      "RuntimeDirectory=",
		member + "[X-Cluster]\nFencing=lease\n":                           "Fencing=",
		member + "[X-Cluster]\nAddress=192.0.2.1/24\n":                    "Address=",
		"[Container]\nImage=web\nNetwork=host\n":                          "address",
		"[Service]\nExecStart=/bin/serve\n[X-Cluster]\nRoute=a.example\n": "on the machine's network",
		"[Service]\nExecStart=sh -c 'docker rm -f a; docker run web'\n":   "through another program",
	} {
		if _, err := surge.Derive("web.service", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	longest := unit.Name(strings.Repeat("a", unit.NameMax-len(unit.Name(".service").StandIn())) + ".service")
	if _, err := surge.Derive(longest, []byte(member+"ContainerName=web\n")); err != nil {
		t.Errorf("the longest name: %v", err)
	}
	long := "a" + longest
	if _, err := surge.Derive(long, []byte(member)); err == nil || !strings.Contains(err.Error(), "its name is too long") {
		t.Errorf("a long name: %v", err)
	}
}
