package indexcopy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/search/schema"
)

// NotShown names what Describe may miss.
const NotShown = "aliases, PHONETIC, EF_RUNTIME and EPSILON"

// Describe returns the definitions in the database of ask, as far as FT.INFO shows them. It is for servers other than Skein.
func Describe(ask Ask, db int) (all indexdefs.Set, err error) {
	names, err := ask("FT._LIST")
	if err != nil {
		return nil, err
	}
	for _, name := range names.Elems {
		commands, err := describe(ask, name.Text())
		for i := 0; i < len(commands) && err == nil; i++ {
			all, err = all.Replay(db, schema.Bytes(commands[i]...))
		}
		if err != nil {
			return nil, fmt.Errorf("search index %q: %w", name.Text(), err)
		}
	}
	return all, nil
}

// describe returns the commands that create an index.
func describe(ask Ask, name string) ([][]string, error) {
	info, err := ask("FT.INFO", name)
	if err != nil {
		return nil, err
	}
	commands := [][]string{createCommand(name, members(info))}
	synonyms, err := ask("FT.SYNDUMP", name)
	if err != nil && !client.Is(err, client.UnknownCommand) {
		return nil, err
	}
	for term, groups := range members(synonyms) {
		for _, group := range flatten(groups) {
			commands = append(commands, []string{"FT.SYNUPDATE", name, group, term})
		}
	}
	aliases, err := ask("FT.ALIASLIST", name)
	if err != nil && !client.Is(err, client.UnknownCommand) {
		return nil, err
	}
	for _, alias := range aliases.Elems {
		commands = append(commands, []string{"FT.ALIASADD", alias.Text(), name})
	}
	return commands, nil
}

func createCommand(name string, info map[string]resp.Reply) []string {
	args, keys := []string{"FT.CREATE", name}, members(info["index_definition"])
	for shown, option := range map[string]string{"key_type": "ON", "filter": "FILTER", "default_language": "LANGUAGE", "language_field": "LANGUAGE_FIELD",
		"default_score": "SCORE", "score_field": "SCORE_FIELD", "payload_field": "PAYLOAD_FIELD"} {
		if v, ok := keys[shown]; ok {
			args = append(append(args, option), flatten(v)...)
		}
	}
	args = appendList(append(args, flatten(info["index_options"])...), "PREFIX", flatten(keys["prefixes"]))
	for _, shown := range []string{"stopwords_list", "stop_words"} {
		if words, ok := info[shown]; ok {
			args = appendList(args, "STOPWORDS", flatten(words))
		}
	}
	args = append(args, "SCHEMA")
	for _, attribute := range info["attributes"].Elems {
		args = appendField(args, attribute)
	}
	return args
}

// vectorOptions are the options of FT.CREATE by their names in FT.INFO.
var vectorOptions = map[string]string{"DATA_TYPE": "TYPE", "DIM": "DIM", "DIMENSIONS": "DIM", "DISTANCE_METRIC": "DISTANCE_METRIC", "M": "M",
	"EF_CONSTRUCTION": "EF_CONSTRUCTION", "EF_RUNTIME": "EF_RUNTIME"}

var fieldFlags = strings.Fields("SORTABLE UNF NOSTEM NOINDEX CASESENSITIVE WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING")

// appendField picks a field's options out of its description, which also has statistics. Valkey puts 0 or 1 after a flag.
func appendField(args []string, attribute resp.Reply) []string {
	named, words := members(attribute), append(flatten(attribute), "")
	var algorithm string
	var options, vector []string
	const afterNames = 4
	for i := afterNames; i+1 < len(words); i++ {
		word, value := strings.ToUpper(words[i]), words[i+1]
		switch flag := strings.ReplaceAll(word, "_", ""); {
		case word == "ALGORITHM" || word == "NAME":
			algorithm = value
		case vectorOptions[word] != "":
			vector = append(vector, vectorOptions[word], value)
		case (word == "WEIGHT" || word == "SEPARATOR") && value != "":
			options = append(options, word, value)
			i++
		case slices.Contains(fieldFlags, flag) && value != "0":
			options = append(options, flag)
		}
	}
	if args = append(args, named["identifier"].Text(), "AS", named["attribute"].Text(), named["type"].Text()); algorithm != "" {
		args = appendList(args, algorithm, vector)
	}
	return append(args, options...)
}

func appendList(args []string, keyword string, list []string) []string {
	return append(append(args, keyword, strconv.Itoa(len(list))), list...)
}

func members(r resp.Reply) map[string]resp.Reply {
	m := map[string]resp.Reply{}
	for e := r.Elems; len(e) > 1; e = e[2:] {
		m[e[0].Text()] = e[1]
	}
	return m
}

func flatten(r resp.Reply) (words []string) {
	switch r.Kind {
	case resp.Integer:
		return []string{strconv.FormatInt(r.Int, 10)}
	case resp.Bulk, resp.SimpleString:
		return []string{string(r.Str)}
	}
	for _, e := range r.Elems {
		words = append(words, flatten(e)...)
	}
	return words
}
