package convert

import (
	"strings"
	"testing"
)

func TestValuesOfVariablesStayOutOfUnits(t *testing.T) {
	const variables = "PW=hunter2\nUSER=root\nFLAGS=' -a \"hunter2 b\" '\nLABEL=a=hunter2\nNONE=\nKIND=CMD\nQ='\"hunter2'\n"
	for _, tt := range []struct{ name, text, line, secrets string }{
		{"a command", "command: run --password='${PW}' $$PW", "Exec=run --password={{secret.PW}} $$PW", "PW=hunter2"},
		{"the same word stands in the file", "command: run -u root -p $USER",
			"Exec=run -u root -p {{secret.USER}}", "USER=root"},
		{"a value has several words", "command: run $FLAGS c",
			"Exec=run {{secret.FLAGS}} {{secret.FLAGS.2}} c", "FLAGS=-a|FLAGS.2=hunter2 b"},
		{"a backslash changes it", `command: run \$Q`, "Exec={{secret.Q}} {{secret.Q.2}}", `Q=run|Q.2="hunter2`},
		{"defaults", "command: run ${NONE:-a} ${PW:+b} $COMPOSE_PROJECT_NAME", "Exec=run a b shop", ""},
		{"an entrypoint", "entrypoint: [run, $PW, $NONE]", "{{secret.PW}}", "PW=hunter2"},
		{"a check", "healthcheck: {test: 'check ${PW}'}", "check {{secret.PW}}", "PW=hunter2"},
		{"its kind", "healthcheck: {test: [$KIND, check, $PW]}", `"CMD","check","{{secret.PW}}"`, "PW=hunter2"},
		{"a hook", "post_start: [{command: 'run ${PW}'}]", " run {{secret.PW}}", "PW=hunter2"},
		{"its variables", "pre_stop: [{command: run, environment: [PW, A=a$PW, B=b, UNSET]}]",
			"exec --env=A=a{{secret.PW}} --env=B=b --env=PW={{secret.PW}} systemd", "PW=hunter2"},
		{"a label", "labels: {a.b: x$PW, c: root}", "Label=a.b=x$${PW}", ""},
		{"a whole label", "labels: [$LABEL]", "Label=$${LABEL}", ""},
		{"a label's name", "labels: [$PW]", "Label=$${PW}=", ""},
		{"an annotation", "annotations: [a=$PW]", "Annotation=a=$${PW}", ""},
		{"mount options", "volumes: ['nas:/a']\n" +
			"volumes: {nas: {driver_opts: {type: cifs, device: //nas/a, o: 'password=${PW}'}}}",
			"Options=password={{secret.nas.PW}}", "nas.PW=hunter2"},
		{"an extended service", "extends: base\n  base: {image: busybox, profiles: [off], command: run $PW}\n" +
			"  other: {extends: base, profiles: !reset []}", "Exec=run {{secret.PW}}", "shop-other-arg.PW=hunter2"},
	} {
		p := converted(t, web+"    "+tt.text, ".env", variables)
		all := readable(p) + messages(p)
		if len(p.Errors) > 0 || strings.Contains(all, "hunter2") || !strings.Contains(all, tt.line) {
			t.Errorf("%s: want %s, and neither an error nor the password in:%s", tt.name, tt.line, all)
		}
		var secrets []string
		for _, s := range p.Needs.Secrets {
			secrets = append(secrets, strings.TrimPrefix(s.Name, "shop-web-arg.")+"="+string(s.Text))
			if !strings.Contains(all, "Secret="+s.Name+",type=argument,target=") {
				t.Errorf("%s: no unit gets %s:%s", tt.name, s.Name, all)
			}
		}
		if got := strings.Join(secrets, "|"); got != tt.secrets {
			t.Errorf("%s: the secrets are %q, want %q", tt.name, got, tt.secrets)
		}
	}
}
