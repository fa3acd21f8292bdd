package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestSecretsThatAUnitNames(t *testing.T) {
	for _, test := range []struct{ name, service, want string }{
		{"none", "ExecStart=/bin/web", ""},
		{"systemd's own form", "LoadCredential=db-password", "db-password (optional)"},
		{"another name in the unit", "LoadCredential=password:db-password", "db-password as password (optional)"},
		{"a path is the machine's", "LoadCredential=a:/etc/a\nLoadCredential=b:./b", ""},
		{"of one credential the last line counts", "LoadCredential=a:b\nLoadCredential=a:/etc/a", ""},
		{"an emptied list", "LoadCredential=a\nLoadCredential=", ""},
		{"a text of its own if there is none", "ExecStart=/usr/bin/nsrun run --secret a busybox\nSetCredential=a:none", "a (optional)"},
		{"a container can't do without what systemd could", "LoadCredential=a\nExecStart=/usr/bin/nsrun run --secret a busybox", "a"},
		{"an encrypted one is the machine's", "LoadCredentialEncrypted=a", ""},
		{"docker run", "ExecStart=/usr/bin/docker run --rm --secret db --secret=key,type=env,target=KEY busybox cat /run/secrets/db", "db; key"},
		{"flags of the container's program aren't ours", "ExecStart=/usr/bin/nsrun run busybox prog --secret db", ""},
		{"a container whose secret has a path", "LoadCredential=db:/etc/db\nExecStart=/usr/bin/nsrun run --secret db busybox", ""},
		{"named by the instance", "LoadCredential=db-%i", "db-eu (optional)"},
		{"another program's flag", "ExecStart=/usr/bin/curl --secret db", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			f, err := Parse("web@eu.service", []byte("[Service]\n"+test.service+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, s := range f.Secrets("web@eu.service") {
				text := s.Name
				if s.Credential != s.Name {
					text += " as " + s.Credential
				}
				if s.Optional {
					text += " (optional)"
				}
				got = append(got, text)
			}
			if text := strings.Join(got, "; "); text != test.want {
				t.Errorf("got %q, want %q", text, test.want)
			}
		})
	}
}

func TestNamesOfSecrets(t *testing.T) {
	for name, want := range map[string]bool{
		"db-password": true, "tls.key": true, "A_1": true,
		"": false, ".": false, "..": false, ".x": false, "-x": false, "a/b": false, "a:b": false, "a b": false, "ä": false, "a\n": false,
		strings.Repeat("x", 200): true, strings.Repeat("x", 201): false,
	} {
		if got := IsSecretName(name); got != want {
			t.Error(fmt.Sprintf("%.20q", name), got)
		}
	}
}

func TestOnlyForBackup(t *testing.T) {
	for credential, want := range map[string]string{"db-password": "backup", "backup": ""} {
		f, err := Parse("db.service", []byte("[Service]\nExecStart=nsrun run -v data:/data db\nLoadCredential="+credential+"\n[X-Cluster]\nBackup=daily\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := f.OnlyForBackup("db.service"); got != want {
			t.Errorf("with the credential %s: got %q, want %q", credential, got, want)
		}
	}
}
