package cli

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"
)

// reportFormat is the value of --output for a command that prints a [Report].
type reportFormat string

func (f *reportFormat) String() string { return string(*f) }
func (f *reportFormat) Type() string   { return "string" }

func (f *reportFormat) Set(text string) error {
	if text != "text" && text != "json" {
		return errors.New("use text or json")
	}
	*f = reportFormat(text)
	return nil
}

// AddReportFlag adds --output to a command that has no flag of that name.
func AddReportFlag(cmd *cobra.Command) {
	if cmd.Flags().Lookup("output") == nil {
		cmd.Flags().VarP(new(reportFormat), "output", "o", "json for scripts")
	}
}

// HasReport reports whether a command's --output is that of [AddReportFlag].
func HasReport(cmd *cobra.Command) bool {
	flag := cmd.Flags().Lookup("output")
	if flag == nil {
		return false
	}
	_, isReport := flag.Value.(*reportFormat)
	return isReport
}

// WantsJSON reports whether a command was given --output json.
func WantsJSON(cmd *cobra.Command) bool {
	flag := cmd.Flags().Lookup("output")
	return flag != nil && flag.Value.String() == "json"
}

// BeginReport reserves standard output for the report. The text for people goes to standard error
// instead, where a plan still precedes its question.
func (p *Program) BeginReport() {
	p.Report = &Report{out: p.Stdout}
	p.Stdout = p.Stderr
}

// EndReport prints the report, if there is one, of a command that has ended with err. It returns err,
// or else the error of printing.
func (p *Program) EndReport(cmd *cobra.Command, err error) error {
	hasFailedEarly := err != nil && !p.PrintsReport()
	if hasFailedEarly && HasReport(cmd) && asksForJSON(p.Args) {
		p.BeginReport() // the command line was refused before the command began
	}
	if !p.PrintsReport() {
		return err
	}
	isDryRun, _ := cmd.Flags().GetBool("dry-run") // false without the flag
	return cmp.Or(err, p.Report.print(isDryRun, err))
}

// asksForJSON looks for --output json in a command line that may not be valid.
func asksForJSON(args []string) bool {
	previous := ""
	for _, arg := range args {
		switch {
		case arg == "--":
			return false
		case slices.Contains([]string{"-ojson", "-o=json", "--output=json"}, arg):
			return true
		case arg == "json" && (previous == "-o" || previous == "--output"):
			return true
		}
		previous = arg
	}
	return false
}

// PrintsReport reports whether standard output is reserved for the report.
func (p *Program) PrintsReport() bool { return p.Report != nil && p.Report.out != nil }

// Answer adds a result that has all that the command's further text says. If the report is printed,
// that text is dropped: on standard error it would be noise, and a token would end up in a log.
func (p *Program) Answer(result Result) {
	p.Report.Set(result)
	if p.PrintsReport() {
		p.Stdout = io.Discard
	}
}

// CheckDataFile refuses to write a command's data to the standard output that the report needs.
func (p *Program) CheckDataFile(name string) error {
	if p.PrintsReport() && (name == "-" || isStdout(name)) {
		return UsageError("standard output can't take both the data and --output json; name a file")
	}
	return nil
}
