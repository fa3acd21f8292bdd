package unit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

func TestCheckOptions(t *testing.T) {
	const start = "[Service]\nExecStart=/bin/true\n"
	for _, tt := range []struct {
		name, src string
		options   unit.CheckOptions
		want      string
	}{
		{"the newest systemd is the default", start + "PrivatePIDs=yes\n", unit.CheckOptions{}, ""},
		{"an old one ignores what came later", start + "ProtectProc=default\n", unit.CheckOptions{Systemd: 245},
			"pin:came-with-systemd-and-ignores web.service:3 ProtectProc= 247 245"},
		{"values, too", start + "PrivateUsers=full\nSecureBits=exec-restrict-file\n", unit.CheckOptions{Systemd: 257, AllowUnknown: true},
			"warning: pin:came-with-systemd-and-ignores-2 web.service:3 PrivateUsers=full web.service:4 SecureBits="},
		{"the newest known takes all that", start + "PrivateUsers=managed\nProtectHostname=private:web\nSecureBits=exec-restrict-file\nExecStop=|date >/tmp/end\n", unit.CheckOptions{}, ""},
		{"a newer one still knows more than the table", start + "Foo=bar\nPrivateUsers=most\nRestrictNamespaces=mars\n[Bar]\n", unit.CheckOptions{Systemd: 999},
			"warning: pin:no-setting web.service:3 [Service] web.service:4 PrivateUsers=most web.service:5 RestrictNamespaces= web.service:6 [Bar]"},
		{"but not what a service needs", "[Service]\nRestart=always\n", unit.CheckOptions{Systemd: 999}, "pin:service-has web.service:1 ExecStart= [Service]"},
		{"settings that newer ones ignore", start + "MemoryLimit=1G\nCPUAccounting=yes\nDefaultMemoryLow=1M\n", unit.CheckOptions{},
			"warning: pin:systemd-and-newer-ignore web.service:3 258 web.service:4 web.service:5 260"},
		{"a weight is named in today's scale", start + "CPUShares=512\n", unit.CheckOptions{},
			"warning: pin:systemd-and-newer-ignore-2 web.service:3 258 CPUShares= CPUWeight="},
		{"their values count, as the drop-in repeats them", start + "CPUShares=1\n", unit.CheckOptions{}, "pin:out-of-range web.service:3 CPUShares=1 2"},
		{"an old limit that holds nowhere", start + "MemoryLimit=1G\nMemorySwapMax=0\n", unit.CheckOptions{Systemd: 252},
			"warning: pin:no-effect-in-unit web.service:3 MemoryLimit= MemorySwapMax="},
		{"and older ones don't", start + "MemoryLimit=1G\n", unit.CheckOptions{Systemd: 257}, ""},
		{"unknown keys may be allowed", start + "Foo=bar\n[Bar]\n", unit.CheckOptions{AllowUnknown: true},
			"warning: pin:no-setting-2 web.service:3 [Service] web.service:4 [Bar]"},
		{"bad values may not", start + "Nice=100\n", unit.CheckOptions{AllowUnknown: true},
			"pin:out-of-range-2 web.service:3 Nice=100 -20"},
		{"what begins with X- is nobody's business", start + "X-Foo=bar\n[X-Bar]\nFoo=bar\n", unit.CheckOptions{}, ""},
		{"a container says by itself what runs", "[Container]\nImage=busybox\n[Service]\nRestart=always\n", unit.CheckOptions{}, ""},
		{"an empty value takes back, and is never bad", start + "Nice=\nExecStop=\nMemoryMax=\nEnvironment=\n", unit.CheckOptions{}, ""},
		{"only when the machine expands it is it known", start + "WorkingDirectory=%h\nEnvironment=%H=b A=%i\n[Unit]\nAfter=a@%H.service\n", unit.CheckOptions{}, ""},
		{"the cluster's warnings come along", start + "[X-Fleet]\nColour=5\n", unit.CheckOptions{},
			"warning: pin:no-setting-which-is-ignored web.service:4 [X-Fleet] Colour="},
		{"a container of a user's has no network", "[Service]\nUser=core\nExecStart=/usr/bin/docker run -p 80:80 web\n", unit.CheckOptions{},
			"warning: pin:with-which-has-no-daemon web.service:2 User=core 3"},
		{"nor has one of a user that systemd makes", "[Service]\nDynamicUser=yes\nExecStart=/usr/bin/docker run -p 80:80 web\n", unit.CheckOptions{},
			"warning: pin:with-which-has-no-daemon-2 web.service:2 DynamicUser=yes 3"},
		{"a file beside the unit doesn't come with docker run", "[Service]\nExecStart=/usr/bin/docker run -v ./conf:/etc/conf:ro -v /a:/a -v data:/b --env-file x.env --env-file=/etc/x web\n", unit.CheckOptions{},
			"warning: pin:looked-for-in-where-services web.service:2 ExecStart="},
		{"it may lie where the service runs", "[Service]\nWorkingDirectory=/opt/web\nExecStart=/usr/bin/docker run -v ./conf:/etc/conf --env-file %i.env -v ./%i:/c web\n", unit.CheckOptions{},
			"warning: pin:read-on-machine web.service:3 ExecStart= -v ./conf /opt/web"},
		{"unless it wants none, or root runs it", "[Service]\nUser=core\nType=oneshot\nExecStart=/usr/bin/docker run --net=host web --net=x\nExecStart=+/usr/bin/docker run web\n", unit.CheckOptions{}, ""},
		{"a strange escape is kept", "[Service]\nExecStart=/bin/echo \\d\n", unit.CheckOptions{},
			"warning: pin:not-escape-that-systemd-knows web.service:2 ExecStart="},
		{"documentation is only read by people", start + "[Unit]\nDocumentation=here\n", unit.CheckOptions{},
			"warning: pin:here-is-not-uri web.service:4 Documentation="},
	} {
		f := parse(t, "web.service", tt.src)
		problems := f.Check("web.service", tt.options)
		lines := make([]string, len(problems))
		warnings := 0
		for i, p := range problems {
			lines[i] = fmt.Sprint(p)
			if p.Warning {
				warnings++
			}
		}
		if got := strings.Join(lines, "\n"); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
		if err := unit.Errors(problems); (err == nil) != (warnings == len(problems)) {
			t.Errorf("%s: Errors() = %v of %d problems, %d of them warnings", tt.name, err, len(problems), warnings)
		}
	}
}

// Problems are found in all files, however many they have.
func TestCheckIsBounded(t *testing.T) {
	f := parse(t, "web.service", "[Service]\nExecStart=/bin/true\n"+strings.Repeat("Foo=bar\n", 5000))
	if n := len(f.Check("web.service", unit.CheckOptions{})); n < 50 || n > 200 {
		t.Errorf("%d problems of 5000", n)
	}
}

// systemd knows a section [Target], though there is nothing to set in it.
func TestTargetHasASection(t *testing.T) {
	f := parse(t, "web.target", "[Unit]\nDescription=x\n[Target]\n")
	if problems := f.Check("web.target", unit.CheckOptions{}); len(problems) > 0 {
		t.Errorf("an empty one: %v", problems)
	}
}
