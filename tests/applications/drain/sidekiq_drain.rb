# Sidekiq's part in test_drain.py. Run as a program, it enqueues the jobs.
require "sidekiq"

Sidekiq.logger.level = Logger::WARN
Redis.silence_deprecations = true

class Record
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV["DONE"], "#{number}\n", mode: "a")
  end
end

if $PROGRAM_NAME == __FILE__
  (0...Integer(ARGV[0])).each_slice(100).with_index do |numbers, index|
    Sidekiq::Client.push_bulk("class" => Record, "queue" => index.odd? ? "high" : "low", "args" => numbers.map { |n| [n] })
  end
end
