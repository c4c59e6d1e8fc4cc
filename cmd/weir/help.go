package main

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/docs"
	"github.com/weir-run/weir/internal/command/usererr"
)

// helpCommand shows a command, or a page of the documentation: errors name pages, and whoever has the binary alone has no file.
func helpCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND... | PAGE [HEADING]]",
		Short: "Show help for a command, or a page of the manual",
		Long: "Shows help for a command, or a page or section of the built-in manual. It also accepts the links\n" +
			"in error messages.\n\nGuides: " + strings.Join(pagesIn("."), ", ") + "\n\nReferences: " + strings.Join(pagesIn("reference"), ", "),
		Example: `  weir help errors job-at-rest
  weir help docs/backup.md#backing-up-a-cluster
  weir help deploy`,
		ValidArgsFunction: completeHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			// Only words that all name commands are a command: state is a page too.
			if shown, rest, err := cmd.Root().Find(args); err == nil && len(rest) == 0 {
				shown.InitDefaultHelpFlag()
				return shown.Help()
			}
			text, err := section(args)
			if err != nil {
				return err
			}
			_, err = io.WriteString(s.out, text)
			return err
		},
	}
}

// pages returns the names of the user pages, guides first. The index also lists the contributor pages.
func pages() []string { return append(pagesIn("."), pagesIn("reference")...) }

func pagesIn(folder string) []string {
	files, err := fs.Glob(docs.Pages, path.Join(folder, "*.md"))
	if err != nil {
		panic(fmt.Sprintf("weir: list pages: %v", err)) // the pattern is well-formed
	}
	for i := range files {
		files[i] = strings.TrimSuffix(path.Base(files[i]), ".md")
	}
	return files
}

// readPage returns the text of a page, whichever folder has it.
func readPage(name string) (text string, found bool) {
	for _, folder := range []string{".", "reference", "internals"} {
		if page, err := fs.ReadFile(docs.Pages, path.Join(folder, name+".md")); err == nil {
			return string(page), true
		}
	}
	return "", false
}

// linkGuides adds a pointer to each page that a command of the same name hides.
func linkGuides(root *cobra.Command) {
	names := pages()
	for _, c := range root.Commands() {
		if slices.Contains(names, c.Name()) {
			c.Long = cmp.Or(c.Long, c.Short+".") + "\n\nManual: weir help " + c.Name() + ".md"
		}
	}
}

const maxSuggestions = 5

// suggestTopics returns hints for the pages, and then the sections, whose titles contain word.
func suggestTopics(word string) []string {
	var whole, sections []string
	word = strings.TrimSuffix(anchor(word), "s")
	for _, name := range pages() {
		page, _ := readPage(name)
		for i, line := range strings.Split(page, "\n") {
			if i == 0 && strings.Contains(name+anchor(line), word) {
				whole = append(whole, "try weir help "+name+".md")
				break
			}
			if title := strings.TrimLeft(line, "#"); strings.HasPrefix(line, "##") && strings.Contains(anchor(title), word) {
				sections = append(sections, "try weir help "+name+".md "+anchor(title))
				break
			}
		}
	}
	all := append(whole, sections...)
	return all[:min(len(all), maxSuggestions)]
}

// section is a page, or what stands below one of its headings.
func section(args []string) (string, error) {
	name, heading, _ := strings.Cut(args[0], "#")
	if len(args) > 1 {
		heading = strings.Join(args[1:], " ")
	}
	name = strings.TrimSuffix(path.Base(name), ".md")
	if name == "README" && !strings.Contains(args[0], "internals/") {
		name = "index"
	}
	name, heading = currentTopic(name, anchor(heading))
	page, exists := readPage(name)
	if !exists {
		return "", &usererr.Error{
			Code: usererr.ExitUsage, Message: fmt.Sprintf("unknown command or page %q", args[0]),
			Hints: append(suggestTopics(name), "weir --help lists the commands, and weir help index lists the pages"),
		}
	}
	if heading == "" {
		return page, nil
	}
	found := below(page, heading)
	if found == "" {
		return "", &usererr.Error{
			Code: usererr.ExitUsage, Message: fmt.Sprintf("page %s has no heading %q", name, heading),
			Hints: []string{"weir help " + name + ".md prints the whole page"},
		}
	}
	return found, nil
}

// below cuts out the part of a page that begins with a heading and ends before the next one of its rank.
func below(page, want string) string {
	var part strings.Builder
	rank, fenced := 0, false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
		}
		if title := strings.TrimLeft(line, "#"); !fenced && title != line {
			switch level := len(line) - len(title); {
			case rank == 0 && anchor(title) == want:
				rank = level
			case rank > 0 && level <= rank:
				return strings.TrimRight(part.String(), "\n") + "\n"
			}
		}
		if rank > 0 {
			part.WriteString(line)
		}
	}
	return part.String()
}

// anchor is what links call a heading: lower case, spaces as hyphens, punctuation dropped.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
			return unicode.ToLower(r)
		}
		return -1
	}, strings.TrimSpace(heading))
}

// see returns a link to a section, followed by the command that prints it.
func see(link string) string {
	name, heading, _ := strings.Cut(link, "#")
	name, isPage := strings.CutSuffix(path.Base(name), ".md")
	if !isPage || heading == "" {
		return link
	}
	return link + ": weir help " + name + " " + heading
}

func completeHelp(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names := pages()
	for _, c := range cmd.Root().Commands() {
		names = append(names, c.Name())
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
