package outage

import "testing"

func TestEachRefusalHasARuleAndSurvivesALink(t *testing.T) {
	for code := range endOfCodes {
		why := code.With("some detail")
		rule := why.Rule()
		if *rule == (Rule{}) || why.Detail() != "some detail" || (rule.word != "" && Parse(why.Text) != why) {
			t.Errorf("%+v has the rule %+v, and arrives as %+v", why, rule, Parse(why.Text))
		}
		if mayHaveRun := rule.End == EndClosed || rule.End == EndHidden; mayHaveRun && rule.To != Nowhere {
			t.Errorf("%+v may have run, and is sent again", why)
		}
	}
}
