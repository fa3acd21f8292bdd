// Package shell finds the commands in a setting such as ExecStart=, also those inside sh -c.
//
// [Commands] splits the text as systemd and a shell do, and keeps each word's place in the file. [Calls]
// picks out the commands that call a container runtime. Nothing is run or expanded: a variable stays as
// it is written, and the output of a command becomes a lone $. Conditions and loops are not followed, so
// a command that is found may never run, and one in a script file is not found.
package shell
