// Package cmd has the programs, their packaging and the manual. It is the only layer that sees all
// others, and its tests check the rules of the whole tree, such as the table of allowed imports.
//
// # Folders
//
//   - clusterd is the daemon of every machine. internal/node wires its parts. Its subcommands are
//     most of the per-machine services.
//   - clusterd-ingress is the HTTP and TCP proxy, which runs without root.
//   - clusterd-notify delivers one notification.
//   - clusterd-tunnel is WireGuard in user space.
//   - clusterctl is the command line. Below internal, command has the commands, deploy the way from
//     a directory to a release, ssh the work on servers, and cli what they share. web is the web page.
//   - clusterctl-compose converts a compose project to units.
//   - nsrun starts a container, and exits.
//   - nsrun-device, nsrun-image, nsrun-network, nsrun-output do the parts of nsrun's work that would
//     slow its start.
//   - internal has the code that several programs share.
//   - manual has the manual's pages.
//   - package has the files of the deb and rpm packages.
//   - release knows the programs' version.
package cmd
