package sshmux

import (
	"context"
	"net"
	"os/exec"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// Through returns a tunnel through the user's ssh. hasOthers says that another machine can be
// asked instead, so that this one is given up sooner.
func Through(command api.SSHCommand, hasOthers bool) *Tunnel {
	return New(func(ctx context.Context) (net.Conn, error) {
		options := Options(ctx, command, hasOthers)
		if options == nil {
			return command.Dial()
		}
		// Ctrl-C goes to ssh too, but an interrupted command needs the login to clean up.
		shield := api.SSHCommand{"/bin/sh", "-c", `trap '' INT; exec "$@"`, "sh", command[0]}
		return slices.Concat(shield, options, command[1:]).Dial()
	})
}

// Options returns what to put before a command's arguments: timeouts, and overrides of the settings
// that are meant for interactive logins. It is nil if the program is not OpenSSH, or if its
// configuration has an error, which the login will report.
func Options(ctx context.Context, command api.SSHCommand, hasOthers bool) []string {
	overrides := []string{"-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes"}
	settings, err := exec.CommandContext(ctx, command[0], slices.Concat([]string{"-G"}, overrides, command[1:])...).Output()
	if err != nil {
		return nil
	}
	return append(overrides, timeouts(string(settings), hasOthers)...)
}

// timeouts returns options for the timeouts that the output of ssh -G leaves unset. Without them,
// ssh waits minutes for a machine that has lost power.
func timeouts(settings string, hasOthers bool) (options []string) {
	set := map[string]string{}
	for line := range strings.Lines(settings) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		set[key] = value
	}
	connect, alive := "30", "15"
	if hasOthers {
		connect, alive = "4", "5"
	}
	if set["proxyjump"] != "" || set["proxycommand"] != "" {
		connect = "30" // it includes the login at the jump host
	}
	if set["connecttimeout"] == "none" {
		options = append(options, "-o", "ConnectTimeout="+connect)
	}
	isDebianDefault := set["batchmode"] == "yes" && set["serveraliveinterval"] == "300"
	if set["serveraliveinterval"] == "0" || isDebianDefault {
		options = append(options, "-o", "ServerAliveInterval="+alive)
	}
	return options
}
