# Hashes, as the cache of Rails 6.1 stores them. It deflates those above 1 kB. See run.py.
require "logger"
require "active_support"
require "active_support/cache"

NAMES = %w[id name email token created_at status note].freeze
$stdin.each_line do |line|
  rows = line.chomp.split("|").map { |row| NAMES.zip(row.split(",")).to_h }
  puts Marshal.dump(ActiveSupport::Cache::Entry.new(rows)).unpack1("H*")
end
